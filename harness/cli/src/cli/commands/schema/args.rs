//! The arguments of `anatomy schema`.

use clap::{Args, ValueEnum};

const NOTES: &str = "\
`scenario` describes scenario files, and `test` describes anatomy.toml. To use a schema with a \
TOML language server, save it and reference it on the file's first line:

  anatomy schema test > test.schema.json
  #:schema ./test.schema.json";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct SchemaArgs {
    /// Which schema to print
    #[arg(value_enum, default_value = "scenario")]
    pub kind: FileKind,
}

#[derive(Clone, Copy, ValueEnum)]
pub enum FileKind {
    Scenario,
    #[value(alias = "anatomy.toml")]
    Test,
}
