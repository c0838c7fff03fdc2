// `logloom consume` does not succeed if records are unreadable.

import { expect, it } from 'vitest'
import { startBroker } from '../../../support/broker/cli/cli-process.ts'
import { corrupt } from '../../../support/broker/data-copies.ts'

it('prints the readable records and fails, and commits nothing past the loss', async () => {
  const source = await startBroker()
  await source.run(['produce', 'orders'], { input: 'damaged\n' })
  await source.stop()
  corrupt(source.data, 'damaged')
  const broker = await startBroker({ data: source.data })
  await broker.run(['produce', 'orders'], { input: 'intact\n' })
  const failure = { code: 1, stderr: expect.stringContaining('LOG_LOST') as string }
  expect(await broker.run(['consume', 'orders', '-e'])).toMatchObject({
    ...failure,
    stdout: 'intact\n',
  })
  for (let run = 0; run < 2; run++)
    expect(await broker.run(['consume', 'orders', '-g', 'g', '-e'])).toMatchObject({
      ...failure,
      stdout: '',
    })
})
