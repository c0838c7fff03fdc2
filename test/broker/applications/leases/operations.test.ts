import { expect, it, onTestFinished } from 'vitest'
import { proposeLeaseCommand } from '../../../../broker/applications/leases/propose.ts'
import { Renewals } from '../../../../broker/applications/leases/renewals.ts'
import { leaseState } from '../../../../broker/applications/leases/state/lease-machine.ts'
import { commandOf } from '../../../../broker/core/state/application.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { errorWith, range } from '../../../support/client/table/setup.ts'
import { until } from '../../../support/until.ts'
import { startSecuredWorld, startWorld } from '../tables/watch-helpers.ts'

const ttlMs = 3_600_000

it('grants, renews and ends a lease, on any connection', async () => {
  const { broker } = await startWorld({ drainMs: 100 })
  const [one, other] = [await RawClient.connect(broker.url), await RawClient.connect(broker.url)]
  const { lease } = await one.call('grantLease', { ttlMs })
  await one.close()
  expect(await other.call('renewLease', { lease })).toMatchObject({ ttlMs })
  await other.call('endLease', { lease })
  await other.call('endLease', { lease })
  expect(await other.errorOf('renewLease', { lease })).toMatchObject({ code: 'LEASE_EXPIRED' })
  for (const [op, fields, text] of [
    ['grantLease', { ttlMs: 1999 }, 'leaseTtlMsMin'],
    ['grantLease', { ttlMs: ttlMs + 1 }, 'leaseTtlMsMax'],
    ['grantLease', {}, 'ttlMs'],
    ['renewLease', { lease: 'x'.repeat(5000) }, '5000'],
  ] as const)
    expect(await other.errorOf(op, fields)).toMatchObject(errorWith('INVALID_REQUEST', text))
  await other.close()
})

it('a scoped token has its own limit, and cannot end a lease of its principal or of other grants', async () => {
  const { broker, client } = await startSecuredWorld()
  const page = async (name: string): Promise<RawClient> => {
    const { token } = await client.admin().mintToken({
      grants: [{ resource: 'row', pattern: 'prefixed', name, operations: ['write'] }],
    })
    const raw = await RawClient.dial(broker.url)
    onTestFinished(() => raw.ws.terminate())
    await raw.call('hello', { protocol: 1, client: 'page', auth: { token } })
    return raw
  }
  const [ann, bob] = [await page('t/ann'), await page('t/bob')]
  const { id: lease } = await client.lease({ ttlMs })
  for (const op of ['renewLease', 'endLease'])
    expect(await ann.errorOf(op, { lease })).toMatchObject({ code: 'AUTHORIZATION_FAILED' })
  await Promise.all(range(1000).map(() => ann.call('grantLease', { ttlMs })))
  expect(await ann.errorOf('grantLease', { ttlMs })).toMatchObject({ code: 'LIMIT_EXCEEDED' })
  const bobs = { lease: (await bob.call('grantLease', { ttlMs }))['lease'] }
  expect(await ann.errorOf('endLease', bobs)).toMatchObject({ code: 'AUTHORIZATION_FAILED' })
  // A refreshed token may have other grants.
  await (await page('t/bob2')).call('renewLease', bobs)
  await (await page('t/bob')).call('endLease', bobs)
})

it('renews and expires leases while the append backlog is full', async () => {
  const backlogBytesMax = 100_000
  const { broker: running, client } = await startWorld({ backlogBytesMax, batchBytesMax: 50_000 })
  const { broker } = running
  const { id } = await client.lease({ ttlMs })
  const filler = commandOf(leaseState, { type: 'endLease', id: 'x' })
  const flood = Promise.allSettled(range(5000).map(() => broker.propose(filler)))
  // The lease ends only if it has been renewed once.
  await Promise.all([
    proposeLeaseCommand(broker, { type: 'renewLeases', ids: [id] }),
    proposeLeaseCommand(broker, { type: 'expireLeases', leases: [[id, 1]] }),
  ])
  expect((await flood).at(-1)).toMatchObject({ reason: { code: 'THROTTLED' } })
  expect(broker.machineOf(leaseState).isLive(id)).toBe(false)
})

it('renewals share bounded commands, and none joins a command that is in flight', async () => {
  const commands: { readonly size: number; readonly apply: () => void }[] = []
  const renewals = new Renewals(
    command =>
      new Promise<void>(apply =>
        commands.push({ size: 'ids' in command ? command.ids.length : 0, apply }),
      ),
  )
  const first = renewals.add('0')
  await until(() => commands.length === 1)
  let answered = 0
  const later = range(1200).map(i => renewals.add(`${i % 600}`).then(() => answered++))
  commands[0]?.apply()
  await first
  await until(() => commands.length > 1)
  expect([commands.map(({ size }) => size), answered]).toEqual([[1, 500, 100], 0])
  for (const { apply } of commands) apply()
  await Promise.all(later)
})
