// `logloom __complete SHELL WORDS…`: completes the word at the cursor, for the scripts in completion-command.ts.
//
// Guarantees: responds within about a second, with or without a broker, and has no side effects. The first line is
// `values`, or `files` if the shell should complete file names. The other lines are candidates in the shell's format.

import type { Argument, Command, Option } from 'commander'
import type { Client } from '../../../client/index.ts'
import { mirrorActions } from '../../../wire/text/mirror.ts'
import { applyProfile, type IdentityOptions, identityOf } from '../base/identity.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeText } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { readProfiles } from '../base/profiles.ts'
import { wordsOf } from './shell-words.ts'

const timeoutMs = 1000
const candidatesMax = 1000

type Kind = 'topics' | 'tables' | 'jobQueues' | 'groups' | 'profiles' | 'files' | readonly string[]
type Candidate = readonly [value: string, description?: string | undefined]

const offsetKeywords = ['beginning', 'end']
const optionKinds: Readonly<Record<string, Kind>> = {
  '--topic': 'topics',
  '--group': 'groups',
  '--queue': 'groups',
  '--profile': 'profiles',
  '--file': 'files',
  '--data': 'files',
  '--offset': offsetKeywords,
  '--to': offsetKeywords,
  '--until': offsetKeywords,
  '--before': offsetKeywords,
}
const argumentKinds: Readonly<Record<string, Kind>> = {
  topic: 'topics',
  table: 'tables',
  group: 'groups',
  path: 'files',
  file: 'files',
  folder: 'files',
  shell: ['bash', 'zsh', 'fish'],
  'spec|action': mirrorActions,
}
/** What a `<name>` refers to, by command. */
const nameKinds: Readonly<Record<string, Kind>> = { topic: 'topics', profile: 'profiles' }
/** Commands whose argument is a new name, which cannot be completed. */
const creatingCommands = new Set(['create', 'add'])

export async function complete(program: Command, args: readonly string[]): Promise<void> {
  const [shell = '', ...rest] = args
  // bash also splits words at `:` and `=`, and expects only the part after the last one.
  const [bashWord = '', line = ''] = rest
  const words = shell === 'bash' ? wordsOf(line).slice(1) : rest
  const current = words.at(-1) ?? ''
  const found = await candidates(program, words.slice(0, -1), current)
  if (found === 'files') {
    await writeText('files\n')
    return
  }
  const prefixLength = current.endsWith(bashWord) ? current.length - bashWord.length : 0
  const lines = found
    .filter(([value]) => value.startsWith(current) && printableLine(value) === value)
    .slice(0, candidatesMax)
    .map(([value, description = '']) => {
      if (shell === 'bash')
        return value.slice(prefixLength).replaceAll(/[^\w@%+=:,./-]/g, String.raw`\$&`)
      const escaped = shell === 'zsh' ? value.replaceAll(':', String.raw`\:`) : value
      const separator = shell === 'zsh' ? ':' : '\t'
      return description === '' ? escaped : `${escaped}${separator}${description}`
    })
  await writeText(['values', ...lines, ''].join('\n'))
}

async function candidates(
  program: Command,
  before: readonly string[],
  current: string,
): Promise<readonly Candidate[] | 'files'> {
  const context = parseContext(program, before)
  const { command, operands, option } = context
  if (option !== undefined) return valuesOf(program, kindOfOption(option))
  const at = current.indexOf('=')
  if (current.startsWith('--') && at > 0) {
    const named = optionOf(command, current.slice(0, at))
    const values = named === undefined ? [] : await valuesOf(program, kindOfOption(named))
    // Shells do not complete file names after an equals sign.
    if (values === 'files') return []
    return values.map(([value, text]) => [`${current.slice(0, at + 1)}${value}`, text])
  }
  if (current.startsWith('-') && !context.isAfterDoubleDash)
    return chainOf(command)
      .flatMap(each => each.options)
      .filter(each => !each.hidden && each.long !== undefined)
      .map(each => [each.long as string, firstClause(each.description)])
  if (command.commands.length > 0 && operands === 0)
    return command.commands.map(each => [each.name(), firstClause(each.description())])
  const { registeredArguments } = command
  const argument = registeredArguments[operands] ?? registeredArguments.at(-1)
  if (argument === undefined || (operands >= registeredArguments.length && !argument.variadic))
    return []
  return valuesOf(program, kindOfArgument(command, argument))
}

interface CursorContext {
  readonly command: Command
  /** Number of arguments before the cursor. */
  readonly operands: number
  /** The option whose value is being completed. */
  readonly option: Option | undefined
  /** True after `--`. */
  readonly isAfterDoubleDash: boolean
}

/** Parses the words as commander would, and applies the global options needed to connect. */
function parseContext(program: Command, words: readonly string[]): CursorContext {
  let command = program
  let operands = 0
  let option: Option | undefined
  let isAfterDoubleDash = false
  const keep = (target: Option, value: string): void => {
    if (!program.options.includes(target)) return
    program.setOptionValueWithSource(target.attributeName(), parsed(target, value), 'cli')
  }
  for (const word of words) {
    const isOption = !isAfterDoubleDash && word.length > 1 && word.startsWith('-')
    if (option !== undefined && !(option.variadic && isOption)) {
      keep(option, word)
      if (!option.variadic) option = undefined
      continue
    }
    option = undefined
    if (word === '--') isAfterDoubleDash = true
    else if (isOption) {
      const at = word.startsWith('--') ? word.indexOf('=') : word.length > 2 ? 2 : -1
      const found = optionOf(command, at < 0 ? word : word.slice(0, at))
      if (found === undefined || !found.required) continue
      if (at < 0) option = found
      else keep(found, word.slice(word.startsWith('--') ? at + 1 : at))
    } else {
      const child = operands === 0 && command.commands.find(each => each.name() === word)
      if (child) command = child
      else operands++
    }
  }
  return { command, operands, option, isAfterDoubleDash }
}

/** The command and its parents, whose options are accepted too. */
function chainOf(command: Command): readonly Command[] {
  return command.parent === null ? [command] : [command, ...chainOf(command.parent)]
}

function optionOf(command: Command, flag: string): Option | undefined {
  return chainOf(command)
    .flatMap(each => each.options)
    .find(({ long, short }) => flag === long || flag === short)
}

function kindOfOption({ argChoices, flags, long = '' }: Option): Kind {
  if (flags.endsWith('<file>')) return 'files'
  if (flags.endsWith('<key>') || flags === '--offset <n>') return []
  return argChoices ?? optionKinds[long] ?? (long.endsWith('-file') ? 'files' : [])
}

function kindOfArgument(command: Command, argument: Argument): Kind {
  const name = argument.name()
  if (creatingCommands.has(command.name()) && (name === 'name' || name === 'table')) return []
  if (name === 'topic' && command.parent?.name() === 'job') return 'jobQueues'
  return (name === 'name' ? nameKinds[command.parent?.name() ?? ''] : argumentKinds[name]) ?? []
}

async function valuesOf(program: Command, kind: Kind): Promise<readonly Candidate[] | 'files'> {
  if (kind === 'files') return kind
  if (kind === 'profiles')
    return Object.entries(readProfiles().profiles).map(([name, { url }]) => [name, url])
  if (kind === 'topics')
    return queryBroker(program, async client =>
      (await client.admin().listTopics()).map(({ topic }) => [topic]),
    )
  if (kind === 'tables')
    return queryBroker(program, async client =>
      (await client.admin().listTables()).map(({ table }) => [table]),
    )
  if (kind === 'jobQueues')
    return queryBroker(program, async client =>
      (await client.admin().listJobQueues()).map(({ topic }) => [topic]),
    )
  if (kind === 'groups')
    return queryBroker(program, async client =>
      (await client.admin().listGroups()).map(({ group, state }) => [group, state]),
    )
  return kind.map(value => [value])
}

/** Returns no candidates if the broker does not respond in time. */
async function queryBroker(
  program: Command,
  query: (client: Client) => Promise<readonly Candidate[]>,
): Promise<readonly Candidate[]> {
  for (const option of program.options) {
    const name = option.attributeName()
    const text = process.env[option.envVar ?? '']
    if (text !== undefined && program.getOptionValueSource(name) !== 'cli')
      program.setOptionValueWithSource(name, parsed(option, text), 'env')
  }
  applyProfile(program)
  const { url, ...identityOptions } = program.opts<GlobalOptions & IdentityOptions>()
  const { connect } = await import('../../../client/index.ts')
  const run = async (): Promise<readonly Candidate[]> => {
    const credentials = identityOf(identityOptions, 'table')
    return query(await connect(url, { ...credentials, clientId: 'logloom-complete', lazy: true }))
  }
  const timeout = new Promise<readonly Candidate[]>(resolve => {
    setTimeout(() => resolve([]), timeoutMs)
  })
  return Promise.race([run().catch(() => []), timeout])
}

function parsed(option: Option, text: string): unknown {
  return option.parseArg === undefined ? text : option.parseArg(text, undefined)
}

/** The first clause of a description, short enough for a completion menu. */
function firstClause(description: string): string {
  return description.split(/[;:(]/)[0]?.trim() ?? ''
}
