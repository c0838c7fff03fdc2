// `logloom log try` as a process: its output, its confirmation, signals and a broker restart.

import { expect, it } from 'vitest'
import { type BrokerUnderTest, type RunningCommand, start, startBroker } from '../cli-process.ts'

const tried = 'striped:3:file'
const fileBroker = (): Promise<BrokerUnderTest> => startBroker({ args: ['--loglet', 'file'] })

function startTrial({ url }: BrokerUnderTest, ...args: readonly string[]): RunningCommand {
  return start(['log', 'try', tried, '--url', url, ...args], { input: '' })
}

const untilSwitched = (trial: RunningCommand): Promise<void> =>
  trial.until((_, stderr) => stderr.includes(`measuring ${tried}`))

async function specsOf(broker: BrokerUnderTest): Promise<readonly string[]> {
  const { stdout } = await broker.run(['log', 'describe', '--format', 'json'])
  return (JSON.parse(stdout) as { segments: { spec: string }[] }).segments.map(({ spec }) => spec)
}

it('fails at once for an invalid spec, and for weaker durability without --yes', async () => {
  const broker = await fileBroker()
  const [invalid, weaker] = await Promise.all(
    ['nonsense', 'file,sync=50ms'].map(spec => broker.run(['log', 'try', spec, '--for', '5m'])),
  )
  expect(invalid).toMatchObject({ code: 1, stderr: expect.stringContaining('INVALID_SPEC') })
  expect(weaker).toMatchObject({ code: 2, stderr: expect.stringMatching(/less durable[^]*--yes/) })
  expect(await specsOf(broker)).toEqual(['file'])
})

it('switches back on each signal, with a closed stdout and after a restart; or keeps the spec', async () => {
  const signaled = async (signal: NodeJS.Signals, code: number | string): Promise<void> => {
    const broker = await fileBroker()
    const trial = startTrial(broker, '--for', '1')
    await untilSwitched(trial)
    if (signal === 'SIGHUP') trial.child.stdout.destroy()
    trial.child.kill(signal)
    const { stderr, code: actual } = await trial.exited
    expect(actual).toBe(code)
    expect(stderr).toContain(`by hand: logloom log switch file --url ${broker.url}`)
    expect(await specsOf(broker)).toEqual(['file', tried, 'file'])
  }
  const restarted = async (): Promise<void> => {
    const broker = await fileBroker()
    const trial = startTrial(broker, '--for', '1')
    await untilSwitched(trial)
    await broker.stop('SIGKILL')
    const again = await startBroker({ data: broker.data, port: broker.port })
    expect(await trial.exited).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('restarted'),
    })
    expect((await specsOf(again)).at(-1)).toBe('file')
  }
  const kept = async (): Promise<void> => {
    const broker = await fileBroker()
    const args = ['log', 'try', 'memory', '--for', '1', '--keep', '--yes', '--format', 'json']
    expect(JSON.parse((await broker.run(args)).stdout)).toMatchObject({
      outcome: 'kept',
      weaker: [expect.any(String)],
      comparison: { from: 'file', to: 'memory', notes: [expect.stringContaining('no load')] },
    })
    expect(await specsOf(broker)).toEqual(['file', 'memory'])
  }
  await Promise.all([
    signaled('SIGINT', 130),
    signaled('SIGTERM', 143),
    signaled('SIGHUP', 'SIGHUP'),
    restarted(),
    kept(),
  ])
})
