// What each handler returns: the SDK's type (wire/responses/), or a variant that another caller has requested.

import type { Frame } from '../../wire/frames/frame.ts'
import type { Responses, ServiceResponse } from '../../wire/responses/responses.ts'
import type { Resolution } from '../../wire/schemas.ts'

/** Operations that the SDK does not call, such as those of snapshots, return any frame. */
export type HandlerResponse<Op extends string> = Op extends keyof Responses
  ? ServiceResponse<Op> | (Op extends keyof Variants ? Variants[Op] : never)
  : Frame

interface Variants {
  /** With `dryRun`. */
  createTopic: { topic: string; partitions: number; topicId?: never }
  /** With `brief`. */
  describeTopic: Omit<ServiceResponse<'describeTopic'>, 'partitions'> & { partitions: number }
  /** With `output`. */
  decodeRecords:
    | { texts: readonly (string | null)[]; resolutions?: readonly (Resolution | null)[] }
    | { unavailable: string }
}
