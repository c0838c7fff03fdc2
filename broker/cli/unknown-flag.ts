// Reports an unknown option with a suggestion. commander only suggests options that are visible in the short help, and
// reports a misspelled required option as missing.

import type { Command } from 'commander'
import { nearestName } from '../../wire/text/did-you-mean.ts'
import { UsageError } from './base/exit-codes.ts'

/** The error for the first unknown option in `args`; undefined if there is none. */
export function unknownFlag(program: Command, args: readonly string[]): UsageError | undefined {
  const known: string[] = []
  let command: Command | undefined = program
  let isStart = false
  let words: readonly string[] = []
  let rest = [...args]
  while (command !== undefined) {
    for (const { long } of command.options) if (long) known.push(long)
    isStart = command.parent === program && command.name() === 'start'
    const parsed: ReturnType<Command['parseOptions']> = command.parseOptions(rest)
    const [name, ...others] = [...words, ...parsed.operands]
    command = command.commands.find(each => each.name() === name)
    words = others
    rest = parsed.unknown
  }
  const [flag = ''] = rest
  if (!flag.startsWith('-')) return undefined
  const [text = flag] = flag.split('=')
  if (isStart && /^(-c|--(conf(ig)?|settings)(-?(file|path))?)$/.test(text)) {
    return new UsageError(
      `unknown option '${text}': the settings file is always ./logloom.json`,
      'rename your file, or link it with `ln -s FILE logloom.json`, and run `logloom start` in that directory',
    )
  }
  const suggestion = text.startsWith('--') ? nearestName(text, known) : undefined
  return new UsageError(
    `unknown option '${text}'${suggestion === undefined ? '' : `\n(Did you mean ${suggestion}?)`}`,
  )
}
