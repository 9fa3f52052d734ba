//! `pushrail portal`: shows and changes how the portal looks and what it offers.

use std::path::PathBuf;

use clap::builder::{BoolishValueParser, StringValueParser};
use clap::{Args, Subcommand, ValueEnum};
use pushrail_api::json::of;
use pushrail_api::v1::{GetPortalSettingsRequest, PortalSettings, Theme, UpdatePortalSettingsRequest};
use pushrail_model::portal::LOGO_BYTES_MAX;
use serde_json::Value;

use crate::change_args::VersionFlag;
use crate::connection_args::{ConnectionArgs, ConsistencyFlag, RequestIdFlag, parse_non_empty};
use crate::error::CliError;
use crate::free_text::FreeTextParser;
use crate::input;
use crate::resource::{DetailedResource, Resource};
use crate::session::{ErrorContext as _, Session};
use crate::times::TimeFormatter;

/// Manage the portal's appearance and features
#[derive(Debug, Args)]
pub struct PortalArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: PortalCommand,
}

/// The subcommands of `pushrail portal`.
#[derive(Debug, Subcommand)]
pub(crate) enum PortalCommand {
    /// Show the portal's settings
    #[command(alias = "show")]
    Get {
        /// Write the logo image to stdout instead of showing the settings
        #[arg(long)]
        logo: bool,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Update the portal's settings; those that you do not specify keep their values
    #[command(after_help = "\
Examples:
  pushrail portal update --name Acme --logo logo.svg --accent '#0a7d55' --theme light
  pushrail portal update --kinds webhook,s3 --filters off --transforms off

To create a link to the portal, use `pushrail keys link`.")]
    Update(UpdateArgs),
}

/// The flags of `portal update`.
#[derive(Debug, Args)]
pub(crate) struct UpdateArgs {
    /// Your product's name, up to 64 characters. An empty string removes the name
    #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
    name: Option<String>,
    /// Your product's logo: a PNG, JPEG, WebP or SVG file of up to 64 KiB, or - for stdin
    #[arg(long, value_name = "FILE")]
    logo: Option<PathBuf>,
    /// Remove the logo
    #[arg(long, conflicts_with = "logo")]
    no_logo: bool,
    /// The color of buttons and links, such as '#0a7d55'. An empty string restores the default
    #[arg(long, value_name = "COLOR")]
    accent: Option<String>,
    /// The theme, unless a link specifies another one
    #[arg(long, value_enum, ignore_case = true)]
    theme: Option<ThemeName>,
    /// The destination types that customers can add, separated by commas; the list replaces the previous one
    #[arg(long, aliases = ["kind", "type", "types"])]
    #[arg(value_name = "TYPES", value_delimiter = ',', value_parser = parse_non_empty)]
    kinds: Vec<String>,
    /// Let customers add all destination types
    #[arg(long, conflicts_with = "kinds")]
    all_kinds: bool,
    /// Whether customers can add and change filters
    #[arg(long, value_name = "on|off", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    filters: Option<bool>,
    /// Whether customers can add and change transforms
    #[arg(long, value_name = "on|off", hide_possible_values = true, value_parser = BoolishValueParser::new())]
    transforms: Option<bool>,
    #[command(flatten)]
    version: VersionFlag,
    #[command(flatten)]
    request: RequestIdFlag,
}

/// A theme of the portal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ThemeName {
    /// Always light
    Light,
    /// Always dark
    Dark,
    /// As the visitor's system prefers
    System,
}

/// Converts a `--theme` flag to the value of a request's field.
pub(crate) fn theme_to_proto(name: Option<ThemeName>) -> i32 {
    let theme = match name {
        None => Theme::Unspecified,
        Some(ThemeName::Light) => Theme::Light,
        Some(ThemeName::Dark) => Theme::Dark,
        Some(ThemeName::System) => Theme::System,
    };
    theme.into()
}

pub(crate) async fn run(session: &mut Session, command: PortalCommand) -> Result<(), CliError> {
    match command {
        PortalCommand::Get { logo, fresh } => {
            let request = GetPortalSettingsRequest {
                include_image: logo,
                consistency: Some(fresh.consistency),
            };
            let response = session.client.get_portal_settings(request).await;
            let response = response.with_action(|| "show the portal's settings".to_owned())?;
            match (logo, response.image.is_empty()) {
                (false, _) => session.show_resource(response),
                (true, false) => session.write_stdout(&response.image),
                (true, true) => Err(CliError::new("show the portal's logo", "no logo is set")),
            }
        }
        PortalCommand::Update(args) => update(session, args).await,
    }
}

async fn update(session: &Session, args: UpdateArgs) -> Result<(), CliError> {
    let action = "update the portal's settings";
    let logo = args.logo.as_deref().map(input::read_file_or_stdin).transpose()?;
    // Check the size here, because the API would not report it clearly. The API treats an empty logo as no change, and
    // rejects an oversized request before it validates the fields.
    if let Some(size) = logo.as_ref().map(Vec::len)
        && !(1..=LOGO_BYTES_MAX).contains(&size)
    {
        let reason =
            format!("--logo must be an image of 1 to {LOGO_BYTES_MAX} bytes, but the file has {size} bytes");
        return Err(CliError::usage(action, reason));
    }
    let request = UpdatePortalSettingsRequest {
        version: args.version.version.unwrap_or_default(),
        name: args.name,
        logo: logo.unwrap_or_default().into(),
        logo_reset: args.no_logo,
        accent: args.accent,
        theme: theme_to_proto(args.theme),
        kinds: args.kinds.iter().map(|kind| kind.trim().to_owned()).collect(),
        kinds_reset: args.all_kinds,
        filters: args.filters,
        transforms: args.transforms,
        request_id: String::new(),
    };
    let send = |request_id| {
        let request = UpdatePortalSettingsRequest {
            request_id,
            ..request
        };
        session.client.update_portal_settings(request)
    };
    let response = session
        .send_write_request(|| action.to_owned(), &args.request, send)
        .await?;
    session.show_write_result(response)
}

impl Resource for PortalSettings {
    const SINGULAR: &'static str = "settings";
    const PLURAL: &'static str = "settings";
    const HEADERS: &'static [&'static str] = &["name"];

    fn id(&self) -> String {
        self.name.clone()
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        vec![self.name.clone()]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for PortalSettings {
    fn details(&self, _: &TimeFormatter) -> Vec<(&'static str, String)> {
        let or = |text: &str, default: &str| if text.is_empty() { default } else { text }.to_owned();
        let switch = |is_on: bool| if is_on { "on" } else { "off" }.to_owned();
        let logo = self.logo.as_ref();
        let logo = logo.map(|logo| format!("{}, {} bytes", logo.content_type, logo.size));
        let theme = self.theme().as_str_name().trim_start_matches("THEME_");
        vec![
            ("name", or(&self.name, "none")),
            ("logo", or(&logo.unwrap_or_default(), "none")),
            ("accent", or(&self.accent, "default")),
            ("theme", theme.to_lowercase()),
            ("kinds", or(&self.kinds.join(", "), "all")),
            ("filters", switch(self.filters)),
            ("transforms", switch(self.transforms)),
            ("version", self.version.to_string()),
        ]
    }
}
