//! `angarium completion`: prints tab completion scripts for bash, zsh and fish, generated from the clap definitions.

use clap::{Command, ValueEnum};
use clap_complete::aot::{Shell, generate};

#[derive(clap::Args)]
#[command(after_help = "\
The packages install these scripts. Otherwise add one line to the configuration of your shell:
  ~/.bashrc                    source <(angarium completion bash)
  ~/.zshrc, after compinit     source <(angarium completion zsh)
  ~/.config/fish/config.fish   angarium completion fish | source")]
pub(super) struct Completion {
    /// The shell
    shell: UnixShell,
}

#[derive(Clone, Copy, ValueEnum)]
enum UnixShell {
    Bash,
    Zsh,
    Fish,
}

impl Completion {
    pub(super) fn script(&self, program: &Command) -> anyhow::Result<String> {
        let shell = match self.shell {
            UnixShell::Bash => Shell::Bash,
            UnixShell::Zsh => Shell::Zsh,
            UnixShell::Fish => Shell::Fish,
        };
        let mut program = offered(program).version(env!("CARGO_PKG_VERSION"));

        let mut script = Vec::new();
        generate(shell, &mut program, "angarium", &mut script);
        Ok(String::from_utf8(script)?)
    }
}

/// Copies a command with only the parts that completion should offer. clap's generators would otherwise include hidden commands.
fn offered(command: &Command) -> Command {
    // Drop the positional arguments of a command that also has subcommands. For `backup DIRECTORY` and `backup list`, zsh would expect
    // the directory first and then `list`.
    let arguments = command
        .get_arguments()
        .filter(|argument| !(argument.is_positional() && command.has_subcommands()));
    let below = command.get_subcommands().filter(|below| !below.is_hide_set());

    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .disable_help_flag(command.is_disable_help_flag_set())
        // The subcommand `help` would repeat the whole tree of commands at each level.
        .disable_help_subcommand(true)
        .args(arguments.cloned())
        .subcommands(below.map(offered))
}
