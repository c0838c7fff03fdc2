// The layout of the help screens. A command's own subcommands, options and examples come first, and the global options
// last. commander's default puts the global options before the subcommands and the examples.
//
// Guarantees: the output does not depend on the terminal, and only an example can be wider than 80 columns.

import { type Command, Help, type HelpConfiguration, type Option } from 'commander'

const helpWidth = 80
/** A longer term gets a line of its own, so that the descriptions keep enough room. */
const termWidthMax = 28

interface Row {
  readonly heading: string
  readonly term: string
  readonly description: string
}

/** For each command's `configureHelp`. The examples follow its output, and then `globalOptionsHelp`. */
export const helpLayout: HelpConfiguration = {
  formatHelp: (command, help) =>
    [
      `Usage: ${help.commandUsage(command)}\n`,
      `${help.boxWrap(command.description(), helpWidth)}\n`,
      ...formatSections(ownRows(command, help), help),
    ].join('\n'),
}

/** The last section of each help screen. */
export function globalOptionsHelp(program: Command): string {
  const help = new Help()
  const rows = help
    .visibleOptions(program)
    .map(option => optionRow('Global options:', option, help))
  return `\n${formatSections(rows, help).join('').trimEnd()}`
}

/** Whether `command` only groups its subcommands. commander gives `help` to those that have no action of their own. */
export function isCommandGroup(command: Command): boolean {
  return new Help().visibleCommands(command).some(each => each.name() === 'help')
}

function ownRows(command: Command, help: Help): readonly Row[] {
  return [
    ...help.visibleArguments(command).map(argument => ({
      heading: 'Arguments:',
      term: argument.name(),
      description: help.argumentDescription(argument),
    })),
    ...help.visibleCommands(command).map(child => ({
      heading: child.helpGroup() || 'Commands:',
      term: help.subcommandTerm(child).replace(' [options]', ''),
      description: help.subcommandDescription(child),
    })),
    ...ownOptions(command)
      .filter(({ hidden }) => !hidden)
      .map(option => optionRow(option.helpGroupHeading ?? 'Options:', option, help)),
  ]
}

/** Includes the options that a group such as `table` declares for all its subcommands. */
function ownOptions({ options, parent }: Command): readonly Option[] {
  if (parent === null) return []
  return isCommandGroup(parent) ? [...options, ...ownOptions(parent)] : options
}

function optionRow(heading: string, option: Option, help: Help): Row {
  return { heading, term: option.flags, description: help.optionDescription(option) }
}

/** One section for each heading, with the descriptions of all sections in one column. */
function formatSections(rows: readonly Row[], help: Help): readonly string[] {
  const lengths = rows.map(({ term }) => term.length).filter(length => length <= termWidthMax)
  const indent = ' '.repeat(Math.max(0, ...lengths) + 4)
  const formatRow = ({ term, description }: Row): string => {
    const text = help.boxWrap(description, helpWidth - indent.length)
    const start =
      term.length > termWidthMax ? `  ${term}\n${indent}` : `  ${term}`.padEnd(indent.length)
    return `${start}${text.replaceAll('\n', `\n${indent}`)}`.trimEnd()
  }
  return [...Map.groupBy(rows, ({ heading }) => heading)].map(
    ([heading, section]) => `${heading}\n${section.map(formatRow).join('\n')}\n`,
  )
}
