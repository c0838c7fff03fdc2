// What the calls and the log of a broker in a SimCluster may report while faults are injected. See strict.ts.

import { chainChangeErrors, diskErrors, proposeErrors, unavailable } from './expected-errors.ts'
import type { Codes, LogLines } from './strict.ts'

/** The broker has stopped, because the log was trimmed past its state, because of its disk, or for a promotion. */
const stopped = ['SHUTTING_DOWN', 'STATE_BEHIND', 'NODE_FENCED']
const read = [...unavailable, ...stopped]
const background = [...chainChangeErrors, ...proposeErrors, ...stopped, 'LOG_UNAVAILABLE']

export const brokerErrors = {
  stopped,
  read,
  background,
  /** After STATE_BEHIND, a node waits until one with a recent checkpoint is reachable. */
  open: [...unavailable, ...diskErrors, 'STORAGE_FULL', 'STATE_BEHIND'],
  /** Without a read barrier, the broker may lag behind what the client has seen. */
  staleRead: [...read, 'UNKNOWN_TOPIC', 'UNKNOWN_PARTITION', 'OFFSET_OUT_OF_RANGE'],
  lookup: [...read, 'LOG_UNAVAILABLE'],
  relocate: [...read, ...proposeErrors],
  switch: [
    ...stopped,
    'LOG_UNAVAILABLE',
    'STORAGE_FULL',
    'RECONFIGURE_CONFLICT',
    'UNSUPPORTED_VERSION',
  ],
  /** INVALID_REQUEST is for the open segment, and THROTTLED for checkpoints that cannot follow the log yet. */
  moveSegment: [
    ...stopped,
    'LOG_UNAVAILABLE',
    'STORAGE_FULL',
    'RECONFIGURE_CONFLICT',
    'INVALID_REQUEST',
    'THROTTLED',
  ],
  checkpoint: ['THROTTLED'],
  trim: [...stopped, 'LOG_UNAVAILABLE', ...proposeErrors],
} as const satisfies Record<string, Codes>

/** `isVolatile` is for loglets that may lose acked entries. */
export function brokerLogLines(isVolatile: boolean): LogLines {
  return {
    'a maintenance task failed': background,
    'the log is unavailable': ['LOG_UNAVAILABLE'],
    'writes are rejected': ['STORAGE_FULL'],
    'the system clock is doubted': [],
    'cannot look for newer checkpoints': unavailable,
    'cannot read a checkpoint': [...unavailable, ...diskErrors],
    'cannot store the state': [],
    ...(isVolatile && { 'part of the log cannot be read': ['LOG_LOST'] }),
  }
}
