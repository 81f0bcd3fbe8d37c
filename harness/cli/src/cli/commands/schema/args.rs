//! The arguments of `anatomy schema`.

use clap::{Args, ValueEnum};

const NOTES: &str = "\
`scenario` describes scenario files, and `test` describes anatomy.toml. An editor with a language \
server for TOML reads the schema that the first line of a file names:

  anatomy schema test > test.schema.json
  #:schema ./test.schema.json";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct SchemaArgs {
    /// The kind of file
    #[arg(value_enum, default_value = "scenario")]
    pub kind: FileKind,
}

#[derive(Clone, Copy, ValueEnum)]
pub enum FileKind {
    Scenario,
    #[value(alias = "anatomy.toml")]
    Test,
}
