//! The arguments of `anatomy completions`.

use clap::Args;

const NOTES: &str = "\
Load the script when the shell starts:

  bash, in ~/.bashrc:  source <(anatomy completions bash)
  zsh, in ~/.zshrc:    source <(anatomy completions zsh)
  fish:                anatomy completions fish > ~/.config/fish/completions/anatomy.fish";

#[derive(Args)]
#[command(after_help = NOTES)]
pub struct CompletionsArgs {
    /// Shell to generate completions for
    pub shell: clap_complete::Shell,
}
