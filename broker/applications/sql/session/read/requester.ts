// How SQL reaches the log: through the operations of docs/internals/protocol.md, as the caller. Permissions and quotas
// therefore apply as to any client, and the same code runs in the broker and in the command line.

import type { Frame } from '../../../../../wire/frames/frame.ts'

/** Sends one request. Only a read may be retried. @throws LogloomError */
export type Requester = (op: string, fields: Frame, signal?: AbortSignal) => Promise<Frame>
