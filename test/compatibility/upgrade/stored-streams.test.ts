// Streams and revoked subjects from earlier releases open intact. write-stream-fixtures.ts wrote the fixtures.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { leaseState } from '../../../broker/applications/leases/state/lease-machine.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { afterDowntime } from './fixture-clock.ts'
import { appendAs, readStreamState, type StreamFixture } from './stream-state.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name =>
  existsSync(join(fixtures, name, 'streams.json')),
)
const scene = useSnapshotFixture()
const revoked = { minter: 'jwt', subject: 'ann', time: expect.any(Number) }

describe.each(formats)('streams of %s', format => {
  const pathOf = (suffix: string): string => join(fixtures, format, `streams.${suffix}`)
  const expected = JSON.parse(readFileSync(pathOf('json'), 'utf8')) as StreamFixture

  it.each(['with', 'without'])(
    'open %s the state store, and keep their writers and deadlines',
    async store => {
      const data = join(scene.directory, 'data')
      mkdirSync(data)
      execFileSync('tar', ['-xzf', pathOf('tar.gz'), '-C', data])
      if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
      const { url, broker } = await scene.broker({ data, authentication: 'none', ...afterDowntime })
      const client = await scene.clientOf(url)
      expect(await readStreamState(client)).toEqual(expected.killed)
      const leases = broker.machineOf(leaseState).list()
      expect(leases).toHaveLength(expected.hasWriter === true ? 1 : 0)
      for (const [lease] of leases) {
        await connected(url, connection => connection.call('endLease', { lease }))
        await expect
          .poll(() => client.stream('kept/attached').describe())
          .toMatchObject({ state: 'failed' })
      }
      expect(await appendAs(url, 1, 'b')).toBe(204)
      expect(await appendAs(url, 2, 'b')).toBe(409)
      expect(await appendAs(url, 2, 'c')).toBe(200)
      await expect
        .poll(async () => (await client.admin().listStreams('short/').next()).done)
        .toBe(true)
      expect(broker.security.revocation('jwt', 'ann')).toEqual(revoked)
    },
  )

  it('are restored from their snapshot', async () => {
    const { url, broker } = await scene.broker({ loglet: 'memory' })
    await connected(url, connection =>
      restoreSnapshot(connection, pathOf('snapshot'), { security: true }),
    )
    const client = await scene.clientOf(url)
    expect(await readStreamState(client)).toEqual(expected.snapshot)
    expect(await appendAs(url, 0, 'a')).toBe(409)
    expect(await client.stream('short/idle-stored').append('more')).toBe(1)
    expect(broker.security.revocation('jwt', 'ann')).toEqual(revoked)
  })
})
