// A client belongs to the user of its first connection.

import { expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { useClient, useRecords, useStatus } from '../../../../client/react/index.ts'
import { adminToken } from '../../service/service-node.ts'
import { type Page, simulatePage } from './page.ts'
import { errorOf, topicValues } from './writers.ts'

const changedUser = { code: 'AUTHENTICATION_FAILED', message: expect.stringContaining('different') }

async function goOffline({ process, simulation }: Page): Promise<void> {
  process.resetConnections()
  await simulation.sleep(100)
  process.stall(5000)
}

it.each([
  ['ann', 'bob'],
  ['zoë?>', 'zoé?>'],
])('closes instead of sending the pending writes of %s as %s', (first, second) =>
  simulatePage(1, async page => {
    await page.backend.admin().createTable('rows')
    await page.backend.stream('s').create()
    page.subject = first
    const client = await page.connect()
    const producer = client.producer()
    await goOffline(page)
    await producer.send('t', { value: 'first' })
    await goOffline(page)
    await producer.send('t', { value: 'second' })
    await goOffline(page)
    const errors = [
      producer.send('t', { value: 'pending' }),
      client.table('rows').put('k', 'pending'),
      client.stream('s').append('pending'),
      client.transaction(tx => tx.send('t', { value: 'pending' })),
    ].map(errorOf)
    page.subject = second
    expect(await Promise.all(errors)).toMatchObject(errors.map(() => changedUser))
    expect(client.currentStatus).toMatchObject({ type: 'closed', error: changedUser })
    expect(await topicValues(page.backend)).toEqual(['first', 'second'])
    expect(await page.backend.table('rows').get('k')).toBeUndefined()
    expect(await page.backend.stream('s').describe()).toMatchObject({ endOffset: 0 })
  }),
)

it.each(['ann', 'no subject', 'a JWT'])(
  'closes if the user changes from %s before the first connection',
  first =>
    simulatePage(1, async page => {
      const grants = [
        { resource: 'topic', pattern: 'literal', name: 't', operations: ['write'] },
      ] as const
      const mint = async (subject?: string): Promise<string> =>
        (await page.backend.admin().mintToken({ grants, ...(subject && { subject }) })).token
      await page.backend.admin().createTopic('t')
      // No broker ever sees this token.
      const jwt = `e30.${Buffer.from('{"sub":"ann"}').toString('base64url')}.signature`
      let token = first === 'a JWT' ? jwt : await mint(first === 'ann' ? first : undefined)
      page.process.stall(15_000)
      const client = await connect(page.url, { ...page.options, token: () => token, lazy: true })
      const sent = errorOf(client.producer().send('t', { value: 'pending' }))
      await page.simulation.sleep(100)
      token = first === 'a JWT' ? adminToken : await mint('bob')
      expect(await sent).toMatchObject(changedUser)
    }),
)

it.each(['another principal', 'the same principal without a subject'])('closes for %s', other =>
  simulatePage(1, async page => {
    const admin = page.backend.admin()
    const grants = [
      { resource: 'topic', pattern: 'literal', name: 't', operations: ['read'] },
    ] as const
    const isSame = other.includes('same')
    let { token } = await admin.mintToken({ grants, ...(isSame && { subject: 'ann' }) })
    const client = await connect(page.url, { ...page.options, token: () => token })
    token = isSame ? adminToken : (await admin.createToken({ principal: 'User:bob' })).token
    await goOffline(page)
    expect(await errorOf(client.admin().ping())).toMatchObject(changedUser)
  }),
)

it('closes when its token expires after the refreshes for another user were rejected', () =>
  simulatePage(1, async page => {
    const client = await page.connect()
    await client.admin().ping()
    page.subject = 'bob'
    await page.simulation.sleep(page.tokenTtlMs + 30_000)
    expect(client.currentStatus).toMatchObject({
      type: 'closed',
      error: { code: changedUser.code },
    })
  }))

it('a provider reports the change, and connects as the new user only on retry', () =>
  simulatePage(1, async page => {
    const { backend, simulation } = page
    await backend.producer().send('t', { value: 'first' })
    const result = page.render(() => ({
      client: useClient(),
      status: useStatus(),
      ...useRecords('t'),
    }))
    await simulation.until('it has loaded', 5000, () => result().records.length === 1)
    await goOffline(page)
    const sent = errorOf(
      Promise.resolve(result().client?.producer().send('t', { value: 'pending' })),
    )
    page.subject = 'bob'
    await simulation.until('it has closed', 30_000, () => result().status.type === 'closed')
    expect([await sent, result().error]).toMatchObject([changedUser, changedUser])
    result().retry()
    await simulation.until('it has reconnected', 5000, () => result().status.type === 'open')
    const { connections } = await backend.admin().listConnections()
    expect(connections.flatMap(({ subject }) => subject ?? [])).toEqual(['bob'])
    expect(await topicValues(backend)).toEqual(['first'])
  }))
