// The flags that choose a past moment, for `restore` and `snapshot create`.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { isoTimeExample } from '../../../wire/text/iso-time.ts'
import { type AsOf, asOfForms, parseMoment } from '../../core/config/as-of.ts'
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

/** @throws InvalidArgumentError */
export function parseAsOf(text: string): AsOf {
  const asOf = parseMoment(text)
  if (asOf === undefined) throw new InvalidArgumentError(`It must be ${asOfForms}.`)
  return asOf
}
