// The flags that choose a past moment. `--as-of` means the same in each command.

import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Connection } from '../../../client/connection/connection.ts'
import { uint } from '../../../wire/frames/fields.ts'
import { type AsOf, asOfForms, parseMoment } from '../../../wire/text/as-of.ts'
import { isoTimeExample } from '../../../wire/text/iso-time.ts'
import { integer } from '../base/options.ts'

export interface AsOfFlags {
  readonly asOf?: AsOf
  readonly before?: number
}

export function asOfOption(): Option {
  const description = `a past time, such as ${isoTimeExample} or -10m, or a log position`
  return new Option('--as-of <moment>', description).argParser(parseAsOf)
}

export function addAsOfOptions(command: Command): Command {
  return command
    .addOption(asOfOption().conflicts('before'))
    .option(
      '--before <event>',
      'the moment just before this event of `logloom history`',
      integer(1),
    )
}

export function asOfFrom({ asOf, before }: AsOfFlags): AsOf | undefined {
  return before === undefined ? asOf : { event: before }
}

/** The log position for a point-in-time read. @throws INVALID_REQUEST, HISTORY_UNAVAILABLE */
export async function positionOf(
  connection: Connection,
  asOf: AsOf | undefined,
): Promise<number | undefined> {
  if (asOf === undefined || asOf.position !== undefined) return asOf?.position
  return uint(await connection.call('findPosition', { asOf: { ...asOf } }), 'position')
}

/** @throws InvalidArgumentError */
export function parseAsOf(text: string): AsOf {
  const asOf = parseMoment(text)
  if (asOf === undefined) throw new InvalidArgumentError(`It must be ${asOfForms}.`)
  return asOf
}
