// The requests that a statement makes inside the broker.

import { expect, it, onTestFinished } from 'vitest'
import { requesterFor } from '../../../../broker/applications/sql/requester.ts'
import { anonymous } from '../../../../broker/core/security/principal.ts'
import type { Application } from '../../../../broker/gateway/application.ts'
import type { ServiceContext } from '../../../../broker/service/context.ts'
import { startBrokerWith } from '../../../../broker/start/start-broker.ts'
import { type Frame, rawBatch, valuesOf } from '../../../support/broker/gateway/raw-client.ts'

it('returns batches that stay intact when the tail cache reuses its memory', async () => {
  const contexts: ServiceContext[] = []
  const spy: Application<ServiceContext> = {
    start: context => {
      contexts.push(context)
      return {}
    },
  }
  const broker = await startBrokerWith([spy], {
    loglet: 'memory',
    port: 0,
    tailCacheBytes: 16 << 20,
  })
  onTestFinished(() => broker.close())
  const context = contexts[0] as ServiceContext
  const client = { principal: anonymous, name: '', address: '', access: undefined }
  const caller = { ...client, isClosing: false, onClosing: () => () => {} }
  const request = requesterFor(
    context,
    caller,
    context.load.accounts.connect(anonymous),
    () => {},
    () => {},
  )
  await request('createTopic', { topic: 't', partitions: 1 })
  const partition = { topic: 't', partition: 0 }
  await request('publish', { batches: [{ ...partition, batch: rawBatch([{ value: 'first' }]) }] })
  const { items } = await request('fetch', { ...partition, from: 0 })
  const batch = rawBatch([{ value: 'x'.repeat(1_000_000) }])
  for (let i = 0; i < 24; i++) await request('publish', { batches: [{ ...partition, batch }] })
  expect(valuesOf((items as Frame[])[0]?.['batch'])).toEqual(['first'])
  expect(context.load.budget.heldBytes).toBe(0)
})
