// The options of `logloom consume`, shared by its reader, group and queue modes.

import type { AsOf } from '../../../wire/text/as-of.ts'
import type { GlobalOptions } from '../base/options.ts'
import type { StartOffset } from '../base/start-offset.ts'

export interface ConsumeOptions extends GlobalOptions {
  readonly offset: StartOffset
  readonly count?: number
  readonly exit?: boolean
  readonly until?: StartOffset
  /** Selects topics whose names match. */
  readonly pattern?: string
  readonly decode?: boolean
  readonly jsonValues?: boolean
  readonly output?: string
  readonly partition?: number
  readonly group?: string
  readonly queue?: string
  readonly asOf?: AsOf
  readonly key?: string
  readonly keyPrefix?: string
  readonly header?: readonly (readonly [string, string])[]
}
