// Compares the command listing in docs/reference/cli.md with the program. UPDATE_DOCS=1 regenerates the listing.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Command, Help } from 'commander'
import { describe, expect, it } from 'vitest'
import { isCommandGroup } from '../../../broker/cli/base/help.ts'
import { buildProgram } from '../../../broker/cli/program.ts'
import { rootDirectory } from '../../support/broker/cli/cli-process.ts'

const path = join(rootDirectory, 'docs/reference/cli.md')
const listing = /^### Global options\n[\s\S]*?(?=\n\n## )/m
const help = new Help()

/** Formats `term: description`, wrapped at 120 characters. */
function entry(term: string, description: string): string {
  return help.boxWrap(`${term}: ${description}`, 114).replaceAll('\n', '\n      ')
}

/** The arguments and options of a command. Those of `start` are in docs/reference/configuration.md. */
function parametersOf(command: Command): readonly string[] {
  if (command.name() === 'start') return []
  const args = command.registeredArguments.filter(({ description }) => description !== '')
  return [
    ...args.map(arg => entry(arg.name(), help.argumentDescription(arg))),
    ...command.options.map(option =>
      entry(
        `${option.flags}${option.mandatory ? ' (required)' : ''}`,
        help.optionDescription(option),
      ),
    ),
  ].map(line => `  ${line}`)
}

function linesOf(command: Command): readonly string[] {
  const usage = help
    .commandUsage(command)
    .replace('logloom ', '')
    .replace(' [options]', '')
    .replace(' [command]', isCommandGroup(command) ? ' <command>' : '')
  return [
    entry(usage, command.description()),
    ...parametersOf(command),
    ...command.commands.flatMap(linesOf),
  ]
}

const block = (lines: readonly string[]): string => `\`\`\`text\n${lines.join('\n')}\n\`\`\``

/** The commands under the headings of `logloom --help`. */
function listingOf(program: Command): string {
  const tasks = Map.groupBy(program.commands, command => command.helpGroup().replace(/:$/, ''))
  return [
    '### Global options',
    block(parametersOf(program).map(line => line.slice(2))),
    ...[...tasks].flatMap(([heading, commands]) => [
      `### ${heading}`,
      ...commands.flatMap(command => [`#### logloom ${command.name()}`, block(linesOf(command))]),
    ]),
  ].join('\n\n')
}

describe('docs/reference/cli.md', () => {
  it('lists all commands with their arguments and options', () => {
    const expected = listingOf(buildProgram('0', 'table'))
    const page = readFileSync(path, 'utf8')
    if (process.env['UPDATE_DOCS'])
      writeFileSync(
        path,
        page.replace(listing, () => expected),
      )
    else expect(listing.exec(page)?.[0]).toBe(expected)
  })
})
