// Compares the command listing in docs/reference/cli.md with the program. UPDATE_DOCS=1 regenerates the listing.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Command, Help } from 'commander'
import { describe, expect, it } from 'vitest'
import { buildProgram } from '../../../broker/cli/program.ts'
import { rootDirectory } from '../../support/broker/cli/cli-process.ts'

const path = join(rootDirectory, 'docs/reference/cli.md')
const listing = /^```text\n[\s\S]*?^```$/m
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
  if (command.commands.length > 0) return command.commands.flatMap(linesOf)
  const usage = help.commandUsage(command).replace('logloom ', '').replace(' [options]', '')
  return [entry(usage, command.description()), ...parametersOf(command)]
}

describe('docs/reference/cli.md', () => {
  it('lists all commands with their arguments and options', () => {
    const program = buildProgram('0', 'table')
    const blocks = [['logloom', ...parametersOf(program)], ...program.commands.map(linesOf)]
    const expected = `\`\`\`text\n${blocks.map(lines => lines.join('\n')).join('\n\n')}\n\`\`\``
    const page = readFileSync(path, 'utf8')
    if (process.env['UPDATE_DOCS'])
      writeFileSync(
        path,
        page.replace(listing, () => expected),
      )
    else expect(listing.exec(page)?.[0]).toBe(expected)
  })
})
