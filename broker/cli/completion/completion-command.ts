// `logloom completion SHELL`: prints a completion script that calls `logloom __complete` (complete.ts).

import { type Command, InvalidArgumentError } from 'commander'
import { examples } from '../base/options.ts'
import { writeText } from '../base/output.ts'

/** If the first line of the reply is `files`, the shell completes file names. */
const scripts = {
  bash: String.raw`# logloom: completion for bash
_logloom() {
  local mode='' line
  COMPREPLY=()
  {
    IFS= read -r mode
    while IFS= read -r line; do COMPREPLY+=("$line"); done
  } < <("$1" __complete bash "$2" "${'$'}{COMP_LINE:0:COMP_POINT}" 2>/dev/null)
  [[ $mode == files ]] || return 0
  compopt -o filenames 2>/dev/null
  while IFS= read -r line; do COMPREPLY+=("$line"); done < <(compgen -f -- "$2")
}
complete -F _logloom logloom
`,
  zsh: String.raw`#compdef logloom
# logloom: completion for zsh
_logloom() {
  local mode='' line
  local -a found
  {
    IFS= read -r mode
    while IFS= read -r line; do found+=("$line"); done
  } < <("${'$'}{(Q)words[1]}" __complete zsh "${'$'}{(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)
  if [[ $mode == files ]]; then
    _files
  else
    _describe -t values logloom found
  fi
}
if [[ ${'$'}{funcstack[1]} == _logloom ]]; then
  _logloom "$@"
else
  compdef _logloom logloom
fi
`,
  fish: String.raw`# logloom: completion for fish
function __logloom_complete
    set -l words (commandline -opc)
    set -l found (command $words[1] __complete fish $words[2..-1] (commandline -ct) 2>/dev/null)
    if test "$found[1]" = files
        __fish_complete_path (commandline -ct)
    else
        printf '%s\n' $found[2..-1]
    end
end
complete -c logloom -f -a '(__logloom_complete)'
`,
} as const

type Shell = keyof typeof scripts

export function addCompletionCommand(program: Command): void {
  program
    .command('completion')
    .description('print a shell completion script')
    .argument('<shell>', Object.keys(scripts).join(', '), shellOf)
    .addHelpText(
      'after',
      `
bash, in ~/.bashrc:
  source <(logloom completion bash)
zsh, in ~/.zshrc after compinit:
  source <(logloom completion zsh)
fish, once:
  logloom completion fish > ~/.config/fish/completions/logloom.fish
${examples('source <(logloom completion bash)')}`,
    )
    .action((shell: Shell) => writeText(scripts[shell]))
}

function shellOf(text: string): Shell {
  if (Object.hasOwn(scripts, text)) return text as Shell
  throw new InvalidArgumentError(`It must be one of ${Object.keys(scripts).join(', ')}.`)
}
