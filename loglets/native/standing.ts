// How far a replica can be trusted on a node that was restored from a backup (docs/internals/design/membership.md).
// Such a replica may have forgotten entries that it has acked, and its seal. The entries that it has are valid, so it
// serves reads.
//
//   unknown ──► intact                   the loglet is newer than the restore
//          └──► excluded ──► restored    the loglet is older, and then the chain ends it
//
//              stores entries    counts in a seal or a tail check
//   unknown    no                no
//   excluded   no, and seals     no
//   restored   no, and seals     yes, but the other replicas are consulted too
//   intact     yes               yes

import { NativeError, nativeErrors } from './messages.ts'

export type Standing = 'unknown' | 'excluded' | 'restored' | 'intact'

export function restoredError(): NativeError {
  return new NativeError(
    nativeErrors.restored,
    'it was restored from a backup, and may lack entries that it has acknowledged',
  )
}
