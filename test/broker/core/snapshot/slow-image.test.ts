import { expect, it, onTestFinished, vi } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { until } from '../../../support/until.ts'

it('renews the hold while it builds the image, because the client cannot yet', async () => {
  const running = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => running.close())
  const { broker } = running
  const propose = vi.spyOn(broker, 'propose')
  const renewed = (): string[] =>
    propose.mock.calls.flatMap(([command]) =>
      command.type === 'holdSnapshot' && !command.begins ? [command.hold] : [],
    )
  const captureImage = broker.captureImage.bind(broker)
  vi.spyOn(broker, 'captureImage').mockImplementation(async security => {
    await until(() => renewed().length > 0)
    return captureImage(security)
  })
  const { snapshot } = await connected(running.url, connection =>
    connection.call('openSnapshot', { holdMs: 400 }),
  )
  expect(renewed()).toContain(snapshot)
})
