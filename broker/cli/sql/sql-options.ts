// The options of `logloom sql`.

import type { AsOf } from '../../../wire/text/as-of.ts'
import type { GlobalOptions } from '../base/options.ts'
import type { LineRange } from './files/skipped-lines.ts'

export interface SqlOptions extends GlobalOptions {
  readonly file?: string
  readonly param?: readonly string[]
  readonly asOf?: AsOf
  readonly bulk?: boolean
  readonly yes?: boolean
  readonly json?: boolean
  readonly csv?: boolean
  readonly raw?: boolean
  readonly output?: string
  readonly dateOrder?: 'dmy' | 'mdy'
  readonly decimalSeparator?: 'point' | 'comma'
  readonly null?: readonly string[]
  readonly skipLines?: readonly LineRange[]
  readonly columns?: readonly string[]
  readonly threads?: number
}
