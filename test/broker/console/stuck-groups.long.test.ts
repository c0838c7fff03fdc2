// An operator finds out in the console why a group is stuck, and ends that. LOGLOOM_TEST_SCREENSHOTS names a directory
// for screenshots.

import { describe, expect, it } from 'vitest'
import { seriousViolations } from '../../support/browser/axe.ts'
import { until } from '../../support/until.ts'
import { earliest } from '../applications/dead-letters/helpers.ts'
import { isSkipped, useConsole } from './use-console.ts'

describe.skipIf(isSkipped)('groups in the console', () => {
  const { scene, open, shows, rows } = useConsole('groups')
  const quiet = { ...earliest, onError: () => {} }
  const offsets = async (group: string) =>
    (await scene.client.admin().fetchOffsets(group)).offsets
      .toSorted((a, b) => a.partition - b.partition)
      .map(({ offset }) => offset)

  it('shows the error as text, opens its record, and skips only that record', async () => {
    const { client, ui } = scene
    await client.admin().createTopic('payments', { partitions: 2 })
    for (let n = 0; n < 70; n++)
      await client
        .producer()
        .send('payments', { value: n === 3 ? 'poison' : 'fine' }, { partition: 1 })
    const consumer = client.consumer({ groupId: 'payer', topics: 'payments', ...quiet })
    const running = consumer.run(({ value }) => {
      if (String(value) === 'poison') throw new Error('card <img src=x> declined')
    })
    await expect(running).rejects.toThrow('declined')
    await client.producer().send('payments', { value: 'fine' }, { partition: 0 })
    await open('groups/payer')
    await shows('card <img src=x> declined', 'stopped')
    expect(await ui.page.locator('img').count()).toBe(0)
    expect(await seriousViolations(ui.page)).toEqual([])
    await ui.page
      .getByRole('link', { name: /payments\[1\]\s3/ })
      .first()
      .click()
    await ui.page.locator('tr.details pre', { hasText: 'poison' }).waitFor()
    await shows('Partition 1, offset 3', 'record')

    await open('groups/payer')
    await ui.button('Skip it…').click()
    await shows('The group will skip 1 record.', 'skip')
    await ui.button('Apply').click()
    await shows('The group has passed that record since.')
    expect(await offsets('payer')).toEqual([0, 4])
  })

  it('shifts one partition, and not while the group has members', async () => {
    const { client, ui } = scene
    await client.admin().createTopic('shifted', { partitions: 3 })
    for (const partition of [0, 1, 2])
      await client.producer().send('shifted', { value: 'a' }, { partition })
    const consumer = client.consumer({ groupId: 'shifter', topics: 'shifted', ...quiet })
    await consumer.join()
    await open('groups/shifter')
    await ui.button('Reset offsets…').click()
    await ui.dialog.locator('[name=to]').selectOption('shift')
    await ui.dialog.locator('[name=where]').fill('1')
    await ui.dialog.locator('[name=partitions]').fill('1')
    await ui.button('Preview').click()
    await shows('The group has 1 member.', 'members')
    expect(await ui.button('Apply').isDisabled()).toBe(true)
    await consumer.close()
    await ui.button('Preview').click()
    await ui.button('Apply').click()
    await shows('Reset the offsets of 1 partition.')
    expect(await offsets('shifter')).toEqual([0, 1, 0])
  })

  it('leads from a group and from its source to whole dead letters, and keeps the selection', async () => {
    const { client, ui } = scene
    const error = `${'the warehouse is closed, '.repeat(12)}the end`
    await client.producer().send('orders', { key: 'ann', value: { item: 'green tea' } })
    const consumer = client.consumer({ groupId: 'billing', topics: 'orders', ...quiet })
    const running = consumer.run(() => Promise.reject(new Error(error)), {
      deadLetter: 'orders.dlq',
    })
    await until(async () => (await offsets('billing'))[0] === 1)
    await Promise.all([consumer.close(), running])

    await open('topics/orders/dead-letters')
    await shows('The dead letters of its readers are in', 'source')
    expect(await ui.rows('Dead letters')).toEqual([])
    await open('groups/billing')
    await ui.page.getByRole('link', { name: 'orders.dlq' }).click()
    await rows('Dead letters').toEqual([expect.stringContaining(`${error}|{"item":"green tea"}`)])
    await shows('the end', 'letters')
    await ui.page.getByLabel('Key', { exact: true }).fill('an')
    await shows('No pending dead letter matches this selection.')
    await ui.page.reload()
    await shows('No pending dead letter matches this selection.')
    expect(await ui.page.getByLabel('Group', { exact: true }).inputValue()).toBe('billing')
  })

  it('deletes the offsets of a topic that a running group has left', async () => {
    const { client, ui } = scene
    for (const topic of ['old', 'current']) await client.producer().send(topic, { value: 'a' })
    await client.admin().resetOffsets('mover', { topics: ['old'], to: 'beginning' })
    await using consumer = client.consumer({ groupId: 'mover', topics: 'current', ...quiet })
    await consumer.join()
    await open('groups/mover')
    await shows('The group no longer reads old', 'left')
    await ui.act('Delete offsets of old', {}, 'Deleted the offsets of 1 partition.')
    await rows('Partitions').toEqual([expect.stringMatching(/^current/)])
  })

  it('links to a job that it has retried', async () => {
    const { client, ui } = scene
    const jobs = client.jobs('emails')
    await jobs.add('hello', { id: 'mail-1' })
    const worker = jobs.work(() => Promise.reject(new Error('no mailbox')), {
      attempts: 1,
      onError: () => {},
    })
    await until(async () => (await jobs.get('mail-1'))?.state === 'failed')
    await Promise.all([jobs.close(), worker])
    await open('jobs/emails')
    await shows('no mailbox', 'job')
    await ui.act('Retry mail-1', {}, 'Retried 1 job.')
    await ui.page.getByRole('link', { name: 'Show it' }).click()
    await ui.page.waitForURL(/find\/mail-1$/)
    await shows('hello')
  })
})
