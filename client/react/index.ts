// React hooks for the SDK (docs/develop/react.md). The directive lets a Server Component render a provider.

'use client'

export {
  LogloomProvider,
  LogloomReaderProvider,
  type ProviderOptions,
  type ProviderProps,
} from './provider.ts'
export type { RecordGap } from './record-window.ts'
export { type StatusResult, useClient, useStatus } from './use-connection.ts'
export { type RecordsOptions, type RecordsResult, useRecords } from './use-records.ts'
export { type RowsOptions, type RowsResult, useRows } from './use-rows.ts'
export {
  type StreamHookOptions,
  type StreamResult,
  type TextStreamResult,
  useStream,
} from './use-stream.ts'
