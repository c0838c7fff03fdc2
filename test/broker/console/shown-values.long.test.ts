// What the console shows is so, can be sorted and found, and can be pasted into its fields.
//
// Areas: broker/applications/sql

import { describe, expect, it } from 'vitest'
import { until } from '../../support/until.ts'
import { isSkipped, useConsole } from './use-console.ts'

describe.skipIf(isSkipped)('values in the console', () => {
  const { scene, open, shows, rows } = useConsole('values', { sql: true, loglet: 'file' })

  async function runSql(text: string): Promise<void> {
    const editor = scene.ui.page.getByLabel('Statement')
    await editor.fill(text)
    await editor.press('Control+Enter')
    await shows('SELECT:')
  }

  it.each([
    [
      'BIGINT',
      ['9007199254740993001', '-5', '9007199254740993000', '10', '9007199254740993002', '9'],
    ],
    ['DECIMAL(38,20)', ['0.10000000000000000002', '-0.5', '0.10000000000000000001', '-0.25', '12']],
    ['DOUBLE', ['2', 'NaN', '-1e300', 'Infinity', '0.5', '-Infinity', '1e-7']],
    [
      'TIMESTAMPTZ',
      [
        '2027-01-09 09:36:25.97Z',
        '2027-01-09 09:36:25.431Z',
        'infinity',
        '2027-01-09 09:36:25Z',
        '1969-07-20',
        '-infinity',
      ],
    ],
    [
      'TIMESTAMP_NS',
      ['2027-01-09 09:36:25.000000002', '2027-01-09 09:36:25.00000001', '2027-01-09 09:36:25'],
    ],
    ['DATE', ['2027-01-09', '0044-03-15 (BC)', '12000-01-01', '0100-01-01 (BC)', '0044-03-15']],
    ['TIME', ['09:36:25.97', '09:36:25.431', '23:00:00', '09:36:25']],
    [
      'INTERVAL',
      ['2 days', '1 month', '25 hours', '-1 second', '0.5 seconds', '1 year', '-3 days'],
    ],
  ])('sorts a column of %s as ORDER BY does', async (type, values) => {
    const source = `select x::${type} as v from (values ${values.map(value => `('${value}')`).join()}) t(x)`
    await open('sql')
    await runSql(`${source} order by v`)
    const ordered = await scene.ui.rows('Result')
    expect(ordered).toHaveLength(values.length)
    await open('sql')
    await runSql(source)
    const header = scene.ui.page.locator('table[aria-label=Result] button.sort')
    do await header.click()
    while (!(await header.innerText()).includes('↑'))
    expect(await scene.ui.rows('Result')).toEqual(ordered)
  })

  it('finds each number of a result, and no other row', async () => {
    await open('sql')
    await runSql(
      'select * from (values (9007199254740993001, 17, 1.50), (9007199254740993002, 7, 2.25), (7, 8, null)) t(id, n, price)',
    )
    const all = await scene.ui.rows('Result')
    const cases = {
      '9007199254740993002': [1],
      '9007199254740993003': [],
      17: [0],
      7: [1, 2],
      '1.50': [0],
      '2.2': [1],
      null: [2],
    }
    for (const [word, found] of Object.entries(cases)) {
      await scene.ui.page.getByLabel('Filter Result').fill(word)
      expect(await scene.ui.rows('Result'), word).toEqual(found.map(at => all[at]))
    }
  })

  it('accepts the numbers, times and placeholders that it shows', async () => {
    const { client, ui } = scene
    const admin = client.admin()
    await client
      .producer()
      .sendBatch(Array.from({ length: 4800 }, (_, n) => ({ topic: 'many', value: `n${n}` })))
    await client.producer().send('few', { value: 'a' })
    await open('topics')
    await ui.page.getByLabel('Filter Topics').fill('4,800')
    await rows('Topics').toEqual([expect.stringMatching(/^many/)])
    await open('topics/many?from=offset&partition=0&at=4,752')
    await shows('Partition 0, offset 4752')
    await open(`topics/few?from=time&at=${encodeURIComponent('2020-01-09 09:36:35 UTC')}`)
    await shows('1 record')
    await open('topics/many/partitions')
    await ui.act(/^Delete records/, { before: '4,752', typed: 'many' }, 'now starts at offset 4752')
    await open('topics/many/settings')
    await ui.act(
      'Edit retention.ms',
      { value: '90 min', typed: 'many' },
      'Set retention.ms to 5400000',
    )
    await ui.act(
      'Edit retention.ms',
      { value: 'unlimited', typed: 'many' },
      'Set retention.ms to -1',
    )
    await ui.act(
      /^Produce a record/,
      { partition: 'automatic', value: 'x' },
      'Written to partition 0',
    )
    await open('topics')
    await ui.act(/^New topic/, { topic: 'plain', retention: 'default' }, 'Created plain.')
    expect((await admin.describeTopic('plain')).config).toEqual({})
    await open('sql')
    await ui.page.locator('[name=position]').fill('latest')
    await runSql('select * from few')

    await admin.createTable('carts')
    const carts = client.table('carts')
    await carts.put('ann', 'tea', { ttlMs: 3_600_000 })
    await open('tables/carts')
    for (const [ttl, shown] of [
      ['2099-01-09 09:36:35 UTC', '2099-01-09 09:36:'],
      ['unchanged', '2099'],
      ['never', 'never'],
    ] as const) {
      await ui.button('ann').click()
      await ui.dialog.getByText('Edit').click()
      await ui.submit({ ttl })
      await ui.dialog.waitFor({ state: 'detached' })
      await rows('Rows').toEqual([
        expect.stringContaining(`|${(await carts.get('ann'))?.revision}|${shown}`),
      ])
    }
  })

  it('says why a list is empty, and what is wrong with a key or a quota', async () => {
    const { client, ui } = scene
    const admin = client.admin()
    await admin.createTable('hidden')
    await client.producer().send('short', { value: 'a' })
    await open('tables', (await admin.createToken({ principal: 'User:nobody' })).token)
    await shows('There are no tables that you may describe.')
    await open('topics/short?from=offset&at=99')
    await shows('Offset 99 has not been written yet', 'past-end')
    await admin.deleteRecords('short', 0, 1)
    await open('topics/short?from=offset&at=0&partition=0')
    await shows('There is no record at offset 0.')

    const { expiresAt } = await admin.createToken({ principal: 'User:brief', ttlMs: 1000 })
    await until(() => Date.now() > (expiresAt ?? 0))
    await open('security/keys')
    await rows('API keys').toContainEqual(expect.stringMatching(/^User:brief.*UTC expired/))
    await shows('expired', 'keys')
    await open('security/quotas')
    await ui.act(
      /^New user quota/,
      { principal: 'User:ann', requestRate: '-1' },
      'cannot be negative',
    )
    await ui.submit({ requestRate: '1,000', connections: 'not set', producerByteRate: '1.5 MiB' })
    await shows('Set the quota of User:ann.')
    expect(await admin.listQuotas()).toMatchObject([
      { quota: { requestRate: 1000, producerByteRate: 1.5 * 2 ** 20 } },
    ])
  })

  it('shows the records of a topic that was created again', async () => {
    const { client, ui } = scene
    await client.producer().send('reborn', { value: 'first life' })
    await open('topics/reborn?from=beginning')
    await shows('first life')
    await client.admin().deleteTopic('reborn')
    await client.admin().createTopic('reborn')
    await client.producer().send('reborn', { value: 'second life' })
    await shows('second life')
    expect(await ui.page.getByText('first life').count()).toBe(0)
  })

  it('says that an event was restored under another name', async () => {
    const admin = scene.client.admin()
    await scene.client.producer().send('lost', { value: 'a' })
    await admin.deleteTopic('lost')
    const { events } = await admin.describeHistory({ topic: 'lost' })
    await admin.restore({
      before: events[0]?.id ?? -1,
      topics: ['lost'],
      rename: { lost: 'found' },
    })
    await open('history')
    await shows('deleted topic lost (restored as found)')
  })

  it.each(['history', 'topics/phone/settings'])('fits %s on a phone', async view => {
    const { client, ui } = scene
    await client
      .admin()
      .createTopic('phone', { ifNotExists: true, config: { 'retention.ms': '1d' } })
    await client.admin().alterTopic('phone', { 'retention.ms': `${view.length}h` })
    await ui.page.setViewportSize({ width: 360, height: 740 })
    await open(view)
    await shows('retention.ms', `phone-${view.split('/').at(-1)}`)
    const overflows = await ui.page.evaluate(
      "[document.documentElement, ...document.querySelectorAll('.scroll')].map(e => e.scrollWidth - e.clientWidth)",
    )
    expect(new Set(overflows as number[])).toEqual(new Set([0]))
  })
})
