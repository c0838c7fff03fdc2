// The options of `logloom sql`.

import type { GlobalOptions } from '../base/options.ts'

export interface SqlOptions extends GlobalOptions {
  readonly file?: string
  readonly param?: readonly string[]
  readonly asOf?: number
  readonly bulk?: boolean
  readonly json?: boolean
  readonly csv?: boolean
  readonly raw?: boolean
  readonly output?: string
  readonly dateOrder?: 'dmy' | 'mdy'
  readonly decimalSeparator?: 'point' | 'comma'
  readonly threads?: number
}
