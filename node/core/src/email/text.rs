//! The wording of emails. The readers are the product's customers, so it never mentions Pushrail or its commands.

use pushrail_model::email::{Email, EmailContent, EmailTopic};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;

pub(super) fn subject(product: &str, content: &EmailContent) -> String {
    let destination = &content.destination;
    match content.topic {
        EmailTopic::Failing => format!("{product}: deliveries to {destination} are failing"),
        EmailTopic::DisableWarning => {
            format!("{product}: {destination} will be disabled if it keeps failing")
        }
        EmailTopic::Disabled => format!("{product}: {destination} has been disabled"),
        EmailTopic::Recovered => format!("{product}: deliveries to {destination} have recovered"),
        EmailTopic::DeadLettersExpiring => {
            format!("{product}: failed deliveries to {destination} expire soon")
        }
    }
}

pub(super) fn body(product: &str, tenant: &str, link: &str, email: &Email) -> String {
    let content = &email.content;
    let destination = format!("your destination \"{}\"", content.destination);
    let when = content
        .deadline
        .and_then(format_deadline)
        .unwrap_or_else(|| "soon".to_owned());
    let (summary, action) = match content.topic {
        EmailTopic::Failing => (
            format!("{product} cannot deliver events to {destination}."),
            "See what went wrong",
        ),
        EmailTopic::DisableWarning => (
            format!("If deliveries keep failing, {product} will disable {destination} {when} or later."),
            "See what went wrong",
        ),
        EmailTopic::Disabled => (
            format!("{product} has disabled {destination}. It gets no events until you resume it."),
            "Fix the problem, and then resume the destination",
        ),
        EmailTopic::Recovered => (
            format!("{product} is delivering events to {destination} again."),
            if content.dead_letters == 0 {
                "See the destination"
            } else {
                "Recover the failed deliveries"
            },
        ),
        EmailTopic::DeadLettersExpiring => (
            format!("Failed deliveries to {destination} start to expire {when}."),
            "Recover them before they expire",
        ),
    };
    let mut text = format!("{summary}\n\n");
    if let Some(cause) = content.cause.filter(|_| content.topic != EmailTopic::Recovered) {
        text += &match content.status {
            0 => format!("Cause: {}\n", describe_cause(cause)),
            status => format!("Cause: {} (status {status})\n", describe_cause(cause)),
        };
    } else if content.topic == EmailTopic::Failing {
        text += "Cause: most of the recent attempts failed\n";
    }
    text += &format!("Deliveries waiting: {}\n", content.waiting);
    if content.dead_letters > 0 {
        text += &format!(
            "Failed deliveries that are no longer retried: {}\n",
            content.dead_letters
        );
    }
    text += &format!("\n{action}:\n{link}\n\n");
    if email.reaches_limit {
        text += "Your account has reached the daily limit for messages like this one, so you may get no more of them for up to 24 hours.\n\n";
    }
    text + &format!("You are receiving this message as a contact of the {product} account \"{tenant}\".\n")
}

fn format_deadline(deadline: Timestamp) -> Option<String> {
    let seconds = deadline.since(Timestamp::ZERO).as_duration().as_secs();
    let time = jiff::Timestamp::from_second(i64::try_from(seconds).ok()?).ok()?;
    Some(time.strftime("on %Y-%m-%d at %H:%M UTC").to_string())
}

fn describe_cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Network => "the destination could not be reached",
        Cause::Timeout => "the destination did not respond in time",
        Cause::Throttle => "the destination is limiting requests",
        Cause::Server => "the destination reported a server error",
        Cause::Auth => "the destination rejected the credentials",
        Cause::Missing => "the URL or resource was not found",
        Cause::Rejected | Cause::FailedWithBatch => "the destination rejected the events",
        Cause::TooLarge => "the events are too large for the destination",
        Cause::Expired => "the events expired before they were sent",
        Cause::Script => "a filter or transform failed",
        Cause::Duplicate | Cause::Unknown => "an unexpected error occurred",
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::email::{EmailProgress, EmailState};
    use pushrail_model::time::Span;

    use super::*;

    #[test]
    fn warnings_state_deadline_and_limit() {
        for topic in [EmailTopic::DisableWarning, EmailTopic::DeadLettersExpiring] {
            let at = Timestamp::ZERO.plus(Span::DAY).plus(Span::HOUR);
            let email = Email {
                occurrence: 1,
                address: String::new(),
                content: EmailContent {
                    topic,
                    destination: "orders".to_owned(),
                    cause: Some(Cause::Timeout),
                    status: 0,
                    waiting: 3,
                    dead_letters: 4,
                    deadline: Some(at),
                },
                reaches_limit: true,
                progress: EmailProgress {
                    state: EmailState::Pending,
                    at,
                    attempts: 0,
                    error: String::new(),
                },
            };

            let text = body("Shop", "acme", "https://shop.example", &email);

            for expected in [
                "on 1970-01-02 at 01:00 UTC",
                "in time\n",
                "waiting: 3\n",
                "retried: 4\n",
                "daily limit",
            ] {
                assert!(text.contains(expected), "{text}");
            }
        }
    }
}
