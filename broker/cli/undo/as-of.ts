// The flags that choose a past moment, for `restore` and `snapshot create`.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { isoTimeExample, parseTime } from '../../../wire/text/iso-time.ts'
import type { AsOf } from '../../core/undo-admin.ts'
import { integer } from '../base/options.ts'

export interface AsOfFlags {
  readonly asOf?: AsOf
  readonly before?: number
}

export function addAsOfOptions(command: Command): Command {
  const asOf = new Option(
    '--as-of <moment>',
    `a time, such as ${isoTimeExample} or -10m, or a log position`,
  )
  return command
    .addOption(asOf.argParser(parseAsOf).conflicts('before'))
    .option(
      '--before <event>',
      'the moment just before this event of `logloom history`',
      integer(1),
    )
}

export function asOfFrom({ asOf, before }: AsOfFlags): AsOf | undefined {
  return before === undefined ? asOf : { event: before }
}

/** A plain number is a position. As in `consume -o`, a time may start with `@`. @throws InvalidArgumentError */
export function parseAsOf(text: string): AsOf {
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return { position: Number(text) }
  const time = parseTime(text.replace(/^@/, ''))
  if (time !== undefined) return { time }
  throw new InvalidArgumentError(
    `It must be a time such as ${isoTimeExample} (UTC if it has no zone), -10m for ten minutes ago, or a log position.`,
  )
}
