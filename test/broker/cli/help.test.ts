// The layout of every help screen, and the commands that help texts, hints and messages tell users to run.
//
// Areas: wire/hints

import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import { buildProgram } from '../../../broker/cli/program.ts'
import { parsers } from '../../../broker/gateway/parse/parsers.ts'
import { hints } from '../../../wire/hints/all-hints.ts'
import { codeOf, sourceFiles } from '../../repo/sources.ts'

const program = buildProgram('0', 'table')

/** The words after `logloom` of a command and of all below it. */
function pathsOf(command: Command, words: readonly string[] = []): readonly (readonly string[])[] {
  return [words, ...command.commands.flatMap(child => pathsOf(child, [...words, child.name()]))]
}

const childOf = (command: Command, name: string): Command | undefined =>
  command.commands.find(child => child.name() === name)

const commandAt = (root: Command, words: readonly string[]): Command =>
  words.reduce((command, word) => childOf(command, word) as Command, root)

/** What `logloom WORDS… FLAG` prints. */
function helpOf(words: readonly string[], flag: string): string {
  // `--help-all` changes the program.
  const root = flag === '--help' ? program : buildProgram('0', 'table')
  let text = ''
  commandAt(root, words).configureOutput({ writeOut: part => (text += part) })
  expect(() => root.parse([...words, flag], { from: 'user' })).toThrow('(outputHelp)')
  return text
}

const screens = [
  ...pathsOf(program).map(words => ({ words, flag: '--help' })),
  { words: ['start'], flag: '--help-all' },
].map(({ words, flag }) => ({
  line: ['logloom', ...words, flag].join(' '),
  command: commandAt(program, words),
  text: helpOf(words, flag),
}))

/** The first words of the rows under each heading. */
function sectionsOf(text: string): ReadonlyMap<string, readonly string[]> {
  return new Map(
    [...text.matchAll(/^(\S.*):\n((?: .*\n)+)/gm)].map(([, heading = '', rows = '']) => [
      heading,
      [...rows.matchAll(/^ {2}(\S+)/gm)].map(([, word = '']) => word),
    ]),
  )
}

describe('logloom --help', () => {
  const text = helpOf([], '--help')

  it('lists each command once, under short headings by task', () => {
    const tasks = [...sectionsOf(text)].filter(([heading]) => !/^(Examples|Global)/.test(heading))
    expect(tasks.flatMap(([, names]) => names)).toEqual([
      ...program.commands.map(command => command.name()),
      'help',
    ])
    for (const [heading, names] of tasks) {
      expect(heading).not.toBe('Commands')
      expect(names.length, heading).toBeLessThan(8)
    }
  })
})

describe('each help screen', () => {
  const globalOptions = /^Global options:\n(?: .*\n)+$/m.exec(helpOf([], '--help'))?.[0] ?? ''

  it('ends with the global options, and has them only there', () => {
    expect(screens.length).toBeGreaterThan(90)
    for (const { flags } of program.options) expect(globalOptions).toContain(`\n  ${flags} `)
    for (const { line, text } of screens) {
      expect(text.slice(text.indexOf('\n\nGlobal options:')), line).toBe(`\n\n${globalOptions}`)
      expect(text.split('\n  --url <url>'), line).toHaveLength(2)
    }
  })

  it("has the command's arguments, subcommands, options and examples, in this order", () => {
    for (const { line, command, text } of screens) {
      const options = command === program ? [] : command.options.filter(({ hidden }) => !hidden)
      const parts = [
        command.registeredArguments.flatMap(each =>
          each.description ? `\n  ${each.name()} ` : [],
        ),
        command.commands.map(child => `\n  ${child.name()} `),
        options.map(({ flags }) => `\n  ${flags}`),
        command.commands.length === 0 || text.includes('\nExamples:') ? ['\nExamples:\n  $ '] : [],
      ]
      let previous = 0
      for (const part of parts) {
        const positions = part.map(each => text.indexOf(each))
        expect(Math.min(...positions), `${line}: ${part.join()}`).toBeGreaterThan(previous)
        previous = Math.max(previous, ...positions)
      }
    }
  })

  it('fits 80 columns, except for examples, which must stay whole to be copied', () => {
    const wide = screens.flatMap(({ line, text }) =>
      text
        .split('\n')
        .filter(row => row.length > 80 && !row.startsWith('  $ '))
        .map(row => `${line}: ${row}`),
    )
    expect(wide).toEqual([])
  })

  it('has the options that its group declares for all subcommands', () => {
    expect(sectionsOf(helpOf(['table', 'get'], '--help')).get('Options')).toContain('--escapes')
    // These belong to the listing that `logloom history` itself prints.
    expect(helpOf(['history', 'set'], '--help')).not.toContain('--limit')
  })
})

describe('advice', () => {
  /** The first subcommand or long option in `line` that does not exist. It stops at a placeholder for a command. */
  function unknownWord(line: string): string | undefined {
    const words = line.split(/\s+/)
    let command = program
    const flags = new Set(['--help', ...program.options.map(({ long }) => long)])
    while (command.commands.length > 0 && /^[a-z][a-z-]*$/.test(words[0] ?? '')) {
      const name = words.shift() ?? ''
      const child = childOf(command, name)
      if (child === undefined) return name
      command = child
      for (const { long } of child.options) flags.add(long)
    }
    if (command.commands.length > 0 && !words[0]?.startsWith('-')) return undefined
    return words.map(word => /^--[a-z-]+/.exec(word)?.[0]).find(flag => flag && !flags.has(flag))
  }

  it.each([
    ['log describe --format json', undefined],
    ['log show', 'show'],
    ['describe-log', 'describe-log'],
    ['topic create x --partition 3', '--partition'],
  ])('is checked by a rule that finds the mistake in "%s"', (line, word) => {
    expect(unknownWord(line)).toBe(word)
  })

  it('in examples uses only commands and options that exist', () => {
    const lines = screens.flatMap(({ text }) =>
      [...text.matchAll(/^ {2}\$ .*/gm)].flatMap(([example]) =>
        [...example.matchAll(/(?<=[ (])logloom ([^|&)]*)/g)].map(([, line = '']) => line),
      ),
    )
    expect(lines.length).toBeGreaterThan(150)
    expect(lines.filter(unknownWord)).toEqual([])
  })

  it('in hints, messages and alerts names only commands and options that exist', () => {
    const files = ['wire', 'loglets', 'client', 'broker', 'grafana/source'].flatMap(sourceFiles)
    const mentions = [...files, 'grafana/prometheus/rules.yml'].flatMap(file =>
      [...codeOf(file).matchAll(/`logloom ([^`\\\n]*)/g)].map(([, line = '']) => ({ file, line })),
    )
    expect(mentions.length).toBeGreaterThan(100)
    // Names in generated SQL, and the input of a hash, start the same way.
    const isName = ({ file, line }: { file: string; line: string }): boolean =>
      /\/sql\/duckdb\/|\/admin-token\.ts$/.test(file) && /^[a-z ]+\$\{[^}]*\}$/.test(line)
    expect(mentions.filter(each => unknownWord(each.line) && !isName(each))).toEqual([])
  })

  it('in default hints names no operation of the protocol, which a CLI user cannot run', () => {
    const operations = Object.keys(parsers).filter(name => /[A-Z]/.test(name))
    expect(operations).toContain('describeLog')
    const codes = Object.entries(hints)
      .filter(([, hint]) => operations.some(name => new RegExp(`\\b${name}\\b`).test(hint)))
      .map(([code]) => code)
    expect(codes).toEqual([])
  })
})
