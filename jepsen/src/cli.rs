//! The command line: parses the arguments, performs a run or checks a recorded history, and prints the result.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::checker::{CheckReport, Verdict, check_history, format_count};
use crate::faults::{self, steps};
use crate::history::History;
use crate::process;
use crate::report;
use crate::run::{RunOptions, remove_data_dirs, run};
use crate::workloads;

/// The maximum number of violations to print per rule.
const PRINTED_VIOLATIONS_MAX: usize = 3;

const EXIT_INVALID: u8 = 1;
const EXIT_INCONCLUSIVE: u8 = 2;

/// Runs Pushrail while injecting faults, and checks that its guarantees hold
#[derive(Debug, Parser)]
#[command(
    name = "pushrail-jepsen",
    version,
    after_help = "Exit codes: 0 if every promise was kept, 1 if a promise was broken, 2 if the run was inconclusive"
)]
pub struct Cli {
    #[command(subcommand)]
    verb: CliCommand,
}

#[derive(Debug, Subcommand)]
enum CliCommand {
    /// Start a local cluster, publish events while injecting faults, and check the results
    Run(RunArgs),
    /// Check the history of an earlier run again
    Check {
        /// The directory of the run
        directory: PathBuf,
    },
    /// List the workloads and faults
    List,
}

#[derive(Debug, Args)]
struct RunArgs {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..=5))]
    nodes: u64,
    /// Workloads to run: all, or a comma-separated list of names (see `list`)
    #[arg(long, value_name = "NAME", default_value = "all", value_delimiter = ',')]
    workload: Vec<String>,
    /// Faults to inject: all, none, or a comma-separated list of names (see `list`)
    #[arg(long, value_name = "NAME", default_value = "all", value_delimiter = ',')]
    fault: Vec<String>,
    /// Length of the run, such as 120s or 10m
    #[arg(long, value_name = "DURATION", default_value = "120s", value_parser = parse_duration)]
    time: Duration,
    /// Events to publish per second
    #[arg(long, value_name = "EVENTS", default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// Seed for all random choices (default: a new one each time)
    #[arg(long)]
    seed: Option<u64>,
    /// New or empty directory for the history, report and logs (default: a new directory in the system's temporary
    /// directory)
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// The binary that the nodes run (default: `pushrail` next to this program)
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// A second version of the binary, which half of the nodes run
    #[arg(long, value_name = "FILE")]
    other_binary: Option<PathBuf>,
}

/// Runs the command and returns its exit code.
pub fn main(cli: Cli) -> ExitCode {
    let done = match cli.verb {
        CliCommand::Run(args) => run_and_check(args),
        CliCommand::Check { directory } => check_directory(&directory),
        CliCommand::List => {
            print_workloads_and_faults();
            return ExitCode::SUCCESS;
        }
    };
    let verdict = match done {
        Ok(check_report) => check_report.verdict,
        Err(reason) => {
            drop(writeln!(std::io::stderr(), "error: {reason}"));
            return ExitCode::from(EXIT_INCONCLUSIVE);
        }
    };
    match verdict {
        Verdict::Valid => ExitCode::SUCCESS,
        Verdict::Invalid => ExitCode::from(EXIT_INVALID),
        Verdict::Unknown(_) => ExitCode::from(EXIT_INCONCLUSIVE),
    }
}

fn run_and_check(args: RunArgs) -> Result<CheckReport, String> {
    let seed = args.seed.unwrap_or_else(|| rand::random_range(0..1_000_000));
    let binary_args = [("--binary", args.binary), ("--other-binary", args.other_binary)];
    let (programs, binaries) = resolve_binaries(binary_args)?;
    let workloads = select_by_name(&args.workload, "workload", &workloads::all_workloads(), |item| {
        item.name()
    })?;
    if !workloads.iter().any(|workload| workload.name() == "publish") {
        return Err("--workload: include `publish`; without it, there are no events to check".to_owned());
    }
    let mut faults = select_by_name(&args.fault, "fault", &faults::all_faults(), |item| item.name())?;
    // This fault needs a test build and changes the nodes' settings, so `all` does not include it.
    faults.retain(|fault| {
        fault.name() != steps::NAME || args.fault.iter().any(|name| name.trim() == steps::NAME)
    });
    let out = create_run_directory(args.out, seed)?;
    let options = RunOptions {
        nodes: args.nodes,
        programs,
        workloads,
        faults,
        time: args.time,
        rate: args.rate,
        seed,
        binaries,
        out,
    };
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    let run_result = runtime.block_on(run(&options));
    // Do not wait for the remaining tasks, because the run is over.
    runtime.shutdown_background();
    let out_dir = options.out.display();
    run_result.map_err(|reason| format!("{reason}\nthe nodes' logs are in {out_dir}/nodes"))?;
    let check_report = check_directory(&options.out)?;
    if check_report.verdict == Verdict::Valid {
        remove_data_dirs(&options.out)
            .map_err(|error| format!("failed to remove the nodes' data in {out_dir}: {error}"))?;
    }
    Ok(check_report)
}

fn check_directory(directory: &Path) -> Result<CheckReport, String> {
    // If stderr is closed, there is nowhere to report the error.
    drop(writeln!(
        std::io::stderr(),
        "checking the history in {}",
        directory.display()
    ));
    let history = History::read(directory).map_err(|error| error.to_string())?;
    let check_report = check_history(&history);
    let page = directory.join(report::FILE);
    fs::write(&page, report::render_page(&history, &check_report))
        .map_err(|error| format!("write {}: {error}", page.display()))?;
    print_summary(&history, &check_report, &page);
    Ok(check_report)
}

fn print_summary(history: &History, check_report: &CheckReport, page: &Path) {
    let mut text = describe_injected_faults(history);
    for (promise, finding) in &check_report.findings {
        let mark = match finding.has_passed() {
            Some(true) => "kept  ",
            Some(false) => "BROKEN",
            None if finding.inconclusive.is_empty() => "n/a   ",
            None => "unsure",
        };
        text.push_str(&format!("{mark}  {promise} ({})\n", finding.description()));
        for reason in &finding.inconclusive {
            text.push_str(&format!("        {}\n", reason.replace('\n', "\n        ")));
        }
        let broken = finding.violations.len();
        for violation in finding.violations.iter().take(PRINTED_VIOLATIONS_MAX) {
            text.push_str(&format!(
                "        {}\n",
                violation.text.replace('\n', "\n        ")
            ));
        }
        if broken > PRINTED_VIOLATIONS_MAX {
            text.push_str(&format!(
                "        and {} more\n",
                format_count(broken - PRINTED_VIOLATIONS_MAX, "case")
            ));
        }
    }
    let verdict = match &check_report.verdict {
        Verdict::Valid => "valid: every promise was kept".to_owned(),
        Verdict::Invalid => "invalid: a promise was broken".to_owned(),
        Verdict::Unknown(reason) => format!("inconclusive: {reason}"),
    };
    text.push_str(&format!("{verdict}\nreport: {}\n", page.display()));
    // If stdout is closed, there is nowhere to report the error.
    drop(std::io::stdout().write_all(text.as_bytes()));
}

/// Describes how often each fault was injected, and lists the requested faults that were never injected.
fn describe_injected_faults(history: &History) -> String {
    let times = |name: &String| history.faults.iter().filter(|fault| fault.fault == *name).count();
    let (injected, missed): (Vec<&String>, Vec<&String>) =
        history.run.faults.iter().partition(|name| times(name) > 0);
    let injected: Vec<String> = injected
        .into_iter()
        .map(|name| format!("{name} {}", times(name)))
        .collect();
    let missed: Vec<&str> = missed.into_iter().map(String::as_str).collect();
    let mut text = String::new();
    if !injected.is_empty() {
        text.push_str(&format!("faults injected: {}\n", injected.join(", ")));
    }
    if history.run.faults.iter().any(|name| name == steps::NAME) {
        text.push_str(&steps::describe_interruptions(history));
    }
    if !missed.is_empty() {
        text.push_str(&format!(
            "faults not injected in this run: {}\n",
            missed.join(", ")
        ));
    }
    text
}

fn print_workloads_and_faults() {
    let mut text = String::from("workloads\n");
    for workload in workloads::all_workloads() {
        text.push_str(&format!("  {:<10} {}\n", workload.name(), workload.description()));
    }
    text.push_str("faults\n");
    for fault in faults::all_faults() {
        text.push_str(&format!("  {:<10} {}\n", fault.name(), fault.description()));
    }
    drop(std::io::stdout().write_all(text.as_bytes()));
}

/// Returns the workloads or faults in `known` that `names` selects. The special names `all` and `none` are also
/// accepted.
fn select_by_name<T: ?Sized>(
    names: &[String],
    noun: &str,
    known: &[Arc<T>],
    name: impl Fn(&T) -> &'static str,
) -> Result<Vec<Arc<T>>, String> {
    let mut names: Vec<&str> = names.iter().map(|name| name.trim()).collect();
    names.sort_unstable();
    names.dedup();
    match names.as_slice() {
        [item] if *item == "all" => return Ok(known.to_vec()),
        [item] if *item == "none" => return Ok(Vec::new()),
        _ => {}
    }
    let find = |requested: &&str| {
        let found = known.iter().find(|item| name(item) == *requested).map(Arc::clone);
        found.ok_or_else(|| {
            let names: Vec<&str> = known.iter().map(|item| name(item)).collect();
            format!(
                "--{noun}: unknown {noun} `{requested}`: expected all, none, or some of {}",
                names.join(", ")
            )
        })
    };
    names.iter().map(find).collect()
}

fn create_run_directory(requested: Option<PathBuf>, seed: u64) -> Result<PathBuf, String> {
    let path = requested.unwrap_or_else(|| std::env::temp_dir().join(format!("pushrail-jepsen-{seed}")));
    let failed = |error| format!("--out {}: {error}", path.display());
    fs::create_dir_all(&path).map_err(failed)?;
    if fs::read_dir(&path).map_err(failed)?.next().is_some() {
        return Err(format!("--out {}: the directory is not empty", path.display()));
    }
    // Use an absolute path, so that it does not depend on the nodes' working directory.
    path.canonicalize().map_err(failed)
}

/// Returns the binaries for the nodes to run. Also returns the `--binary` and `--other-binary` flags, quoted for a
/// shell, so that the report can show how to repeat the run.
fn resolve_binaries(
    binary_args: [(&str, Option<PathBuf>); 2],
) -> Result<(Vec<PathBuf>, Vec<String>), String> {
    let mut programs = Vec::new();
    let mut flags = Vec::new();
    if let [(_, None), _] = binary_args {
        let sibling = process::find_sibling_binary("pushrail");
        programs
            .push(sibling.ok_or("no `pushrail` binary next to this program: give its path with --binary")?);
    }
    for (flag, path) in binary_args {
        let Some(path) = path else { continue };
        let found = path.canonicalize();
        let found = found.map_err(|error| format!("{flag} {}: {error}", path.display()))?;
        flags.push(format!("{flag} {}", shell_quote(&found.display().to_string())));
        programs.push(found);
    }
    Ok((programs, flags))
}

/// Quotes a word for a shell, if necessary.
fn shell_quote(word: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-+=:@%,".contains(character);
    if word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let unit = text.trim_start_matches(|character: char| character.is_ascii_digit());
    let number = text
        .strip_suffix(unit)
        .and_then(|number| number.parse::<u64>().ok());
    let seconds = match unit {
        "s" => Some(1),
        "m" => Some(60),
        "h" => Some(3600),
        _ => None,
    };
    let length = number
        .zip(seconds)
        .and_then(|(number, seconds)| number.checked_mul(seconds));
    length
        .filter(|seconds| (1..=86_400).contains(seconds))
        .map(Duration::from_secs)
        .ok_or_else(|| {
            "expected a whole number followed by s, m or h, such as 120s; the duration must be from 1s to 24h"
                .to_owned()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_unit_and_are_bounded() {
        assert_eq!(parse_duration("120s"), Ok(Duration::from_secs(120)));
        assert_eq!(parse_duration("10m"), Ok(Duration::from_secs(600)));
        for invalid in [
            "",
            "s",
            "120",
            "0s",
            "25h",
            "1.5m",
            "-1s",
            "99999999999999999999s",
        ] {
            assert!(parse_duration(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn binary_flags_can_be_reused_in_shell() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap().join("it's pushrail");
        fs::write(&path, "").unwrap();
        let folder = path.parent().unwrap().display().to_string();

        let (programs, flags) = resolve_binaries([
            ("--binary", Some(path.clone())),
            ("--other-binary", Some("/".into())),
        ])
        .unwrap();

        assert_eq!(programs, [path, PathBuf::from("/")]);
        assert_eq!(
            flags,
            [
                format!(r"--binary '{folder}/it'\''s pushrail'"),
                "--other-binary /".to_owned()
            ]
        );
    }

    #[test]
    fn unknown_name_error_lists_valid_names() {
        let names = |requested: &str| {
            let chosen = select_by_name(&[requested.to_owned()], "fault", &faults::all_faults(), |item| {
                item.name()
            });
            chosen.map(|found| found.len())
        };

        assert_eq!((names("kill"), names("none")), (Ok(1), Ok(0)));
        assert_eq!(names("all"), Ok(faults::all_faults().len()));
        assert!(names("fire").unwrap_err().contains("kill, stop, partition"));
    }
}
