// Option parsers and types shared by commands: `--url`, `--format`, integers, durations, sizes, `key=value` pairs.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { brokerUrls as urlsOf } from '../../../client/connection/broker-url.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { matchChoice } from '../../../wire/text/choice.ts'
import {
  durationExamples,
  parseDuration,
  parseSize,
  sizeExamples,
} from '../../../wire/text/units.ts'
import type { Format } from './output.ts'

/** Options that every command has. */
export interface GlobalOptions {
  readonly url: string
  readonly format: Format
}

export function globalsOf(command: Command): GlobalOptions {
  return command.optsWithGlobals<GlobalOptions>()
}

/** Parses `--url`, like the SDK's `connect`. */
export function brokerUrls(text: string): string {
  try {
    return urlsOf(text).join(',')
  } catch (error) {
    const { message, hint } = error as LogloomError
    throw new InvalidArgumentError(`${message}: ${hint}.`)
  }
}

/** A parser for integers in `[min, max]`. */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return text => {
    const value = Number(text)
    if (/^\d+$/.test(text) && Number.isSafeInteger(value) && value >= min && value <= max) {
      return value
    }
    const upper = max === Number.MAX_SAFE_INTEGER ? '' : ` and at most ${max}`
    throw new InvalidArgumentError(`It must be an integer of at least ${min}${upper}.`)
  }
}

/** A parser for durations such as `1h30m`, or plain numbers in `unit`. Returns ms. */
export function duration(
  unit: 'ms' | 's' | undefined,
  minMs: number,
  maxMs = Number.MAX_SAFE_INTEGER,
): (text: string) => number {
  return text => {
    const ms = parseDuration(text) ?? plainMs(text, unit)
    if (ms === undefined) {
      const plain = unit && `, or a plain number of ${unit === 's' ? 'seconds' : 'milliseconds'}`
      throw new InvalidArgumentError(
        `It must be a duration such as ${durationExamples}${plain ?? ''}.`,
      )
    }
    if (ms >= minMs && ms <= maxMs) return ms
    const upper = maxMs === Number.MAX_SAFE_INTEGER ? '' : ` and at most ${maxMs} ms`
    throw new InvalidArgumentError(`It must be at least ${minMs} ms${upper}.`)
  }
}

function plainMs(text: string, unit: 'ms' | 's' | undefined): number | undefined {
  if (unit === 'ms') return /^\d+$/.test(text) ? Number(text) : undefined
  return unit === 's' && /^\d+(\.\d+)?$/.test(text) ? Math.round(Number(text) * 1000) : undefined
}

/** A parser for byte sizes such as `10MiB`, in `[min, max]`. */
export function size(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  const parse = integer(min, max)
  return text => {
    const bytes = parseSize(text)
    if (bytes === undefined && !/^\d+$/.test(text))
      throw new InvalidArgumentError(
        `It must be a number of bytes, or a size with a unit: ${sizeExamples}.`,
      )
    return parse(String(bytes ?? text))
  }
}

/** Collects the values of a repeatable option. */
export function collect(text: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, text]
}

/** Collects repeated `key=value`. */
export function keyValue(
  text: string,
  previous: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const at = text.indexOf('=')
  if (at < 1) throw new InvalidArgumentError('It must have the form key=value.')
  const [key, value] = [text.slice(0, at), text.slice(at + 1)]
  if (Object.hasOwn(previous, key) && previous[key] !== value)
    throw new InvalidArgumentError(`${key} is already set to ${previous[key]}.`)
  return { ...previous, [key]: value }
}

/** Formats the examples section of a help text. */
export function examples(...lines: readonly string[]): string {
  return `\nExamples:\n${lines.map(line => `  $ ${line}`).join('\n')}`
}

/** Returns a function that adds a subcommand to `parent`. Its examples are given without `logloom PARENT`. */
export function subcommandFactory(parent: Command) {
  return (usage: string, description: string, ...lines: readonly string[]): Command =>
    parent
      .command(usage)
      .description(description)
      .addHelpText('after', examples(...lines.map(line => `logloom ${parent.name()} ${line}`)))
}

/** Collects `--header name=value`. */
export function header(
  text: string,
  previous: readonly (readonly [string, string])[] = [],
): readonly (readonly [string, string])[] {
  const at = text.indexOf('=')
  if (at < 1) throw new InvalidArgumentError('It must have the form name=value.')
  return [...previous, [text.slice(0, at), text.slice(at + 1)]]
}

/** An option with fixed choices, which may be written in any letter case and with surrounding spaces. */
export function choiceOption(
  flags: string,
  description: string,
  choices: readonly string[],
): Option {
  const option = new Option(flags, description).choices(choices)
  const check = option.parseArg?.bind(option)
  return option.argParser((text, previous) => check?.(matchChoice(text, choices), previous))
}
