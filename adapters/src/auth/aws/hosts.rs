//! Builds and recognises the host names of Amazon's services in each AWS partition.

/// Each partition's region prefix, domain and dual-stack domain, as in botocore's `partitions.json`.
const PARTITIONS: &[(&str, &str, &str)] = &[
    ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
    ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ("", "amazonaws.com", "api.aws"),
];

/// Returns the domain of a region's partition.
pub(super) fn partition_domain(region: &str) -> &'static str {
    let partition = PARTITIONS.iter().find(|(prefix, ..)| region.starts_with(prefix));
    partition.map_or("", |(_, domain, _)| domain)
}

/// Returns whether a name has the form of one of Amazon's regions, such as `eu-central-1` or `us-gov-west-1`.
///
/// Not every name under `amazonaws.com` is Amazon's own. With the "region" `s3` or `s3-us-west-2`, the host
/// `sts.<region>.amazonaws.com` is controlled by the owner of the S3 bucket `sts`.
pub(super) fn is_region(name: &str) -> bool {
    let is_word = |part: &&str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_lowercase());
    let parts: Vec<&str> = name.split('-').collect();
    let [area, words @ .., number] = parts.as_slice() else {
        return false;
    };
    (*area == "eusc" || area.len() == 2 && is_word(area))
        && (1..=2).contains(&words.len())
        && words.iter().all(is_word)
        && (1..=2).contains(&number.len())
        && number.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the labels before the domain, such as `sqs.eu-central-1`, if the host is Amazon's S3 or SQS.
///
/// Checking the domain is not enough, because customers' own servers, such as MinIO on EC2 or behind a load balancer,
/// have names in the same domains.
pub(crate) fn s3_or_sqs_subdomain(host: &str) -> Option<&str> {
    let host = host.trim_end_matches('.');
    let mut domains = PARTITIONS
        .iter()
        .flat_map(|(_, domain, dual_stack)| [domain, dual_stack]);
    let labels = domains.find_map(|domain| host.strip_suffix(domain)?.strip_suffix('.'))?;
    let is_service = |label: &str| {
        matches!(
            label.split('-').next(),
            Some("s3" | "s3express" | "sqs" | "queue")
        )
    };
    let is_load_balancer = labels.split('.').any(|label| label == "elb");
    (labels.split('.').any(is_service) && !is_load_balancer).then_some(labels)
}

/// Returns whether older nodes, which support only data format 2, recognize the AWS domain of this name.
pub(crate) fn is_domain_known_in_format_2(name: &str) -> bool {
    let domains = ["amazonaws.com", "amazonaws.com.cn", "api.aws"];
    domains.iter().any(|domain| name.ends_with(domain))
}
