// Rejects a runtime in which the broker cannot work. The CLI's launcher checks Node's version itself.

import type { LogloomError } from '../../wire/errors.ts'
import { isVersionBefore } from '../../wire/text/version.ts'
import { invalidConfig } from '../core/config/setting-value.ts'

/** Earlier releases of Node 26 lack parts of `zlib`, `fs.statfs` and `node:ffi`. */
export const nodeVersionMin = '26.15'

/** @returns INVALID_CONFIG, or undefined if the runtime is supported */
export function unsupportedRuntimeError(): LogloomError | undefined {
  const { bun, node } = process.versions
  const hint = `run the broker with Node ${nodeVersionMin} or newer`
  // Bun replaces the package ws with its own, which lacks the socket that the gateway needs.
  if (bun !== undefined) {
    const message = `the broker cannot run in Bun ${bun}: it needs Node`
    return invalidConfig(message, 'runtime', `${hint}; the SDK, logloom/client, works in Bun`)
  }
  if (!isVersionBefore(node, nodeVersionMin)) return undefined
  return invalidConfig(`Node ${node} is too old for the broker`, 'runtime', hint)
}
