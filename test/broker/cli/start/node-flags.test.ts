// Brokers started without the launcher get the same Node flags.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { nodeEnv, nodeFlags } from '../../../../broker/cli/start/node-flags.ts'

it('nodeFlags and nodeEnv match the launcher', () => {
  const launcher = readFileSync(
    new URL('../../../../broker/cli/logloom.cjs', import.meta.url),
    'utf8',
  )
  expect(launcher).toContain(`exec node ${nodeFlags.join(' ')} "$0" "$@"`)
  for (const [name, value] of Object.entries(nodeEnv))
    expect(launcher).toContain(`export ${name}="\${${name}:-${value}}"`)
  expect(launcher).toContain(`UV_THREADPOOL_SIZE ||= '${nodeEnv.UV_THREADPOOL_SIZE}'`)
})
