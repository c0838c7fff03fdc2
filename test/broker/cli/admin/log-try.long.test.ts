// `logloom log try` as a process: its output, its confirmation, signals and a broker restart.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { shellCommand } from '../../../../wire/text/shell-quote.ts'
import {
  type BrokerUnderTest,
  cliPath,
  type RunningCommand,
  start,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'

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

// util-linux's `script` provides the terminal.
it.runIf(process.platform === 'linux').each([
  ['y\n', 0, ['file', 'memory']],
  ['\n', 2, ['file']],
  ['\x03', 130, ['file']],
])('asks on a terminal about weaker durability, and gets %j', async (answer, code, specs) => {
  const broker = await fileBroker()
  const args = ['log', 'try', 'memory', '--for', '1', '--keep', '--url', broker.url]
  const command = `exec ${shellCommand([process.execPath, cliPath, ...args])}`
  const terminal = spawn('script', ['--quiet', '--return', '--command', command, '/dev/null'])
  onTestFinished(() => void terminal.kill())
  const closed = once(terminal, 'close')
  let screen = ''
  terminal.stdout.on('data', chunk => {
    screen += chunk
    if (screen.endsWith('Continue? [y/N] ')) terminal.stdin.write(answer)
  })
  expect((await closed)[0]).toBe(code)
  expect(screen).toMatch(/memory is less durable than file[^]*Continue\?/)
  expect(await specsOf(broker)).toEqual(specs)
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
      stdout: expect.stringContaining('lost in a restart'),
    })
    expect((await specsOf(again)).at(-1)).toBe('file')
  }
  const kept = async (): Promise<void> => {
    const broker = await fileBroker()
    const args = ['log', 'try', 'memory', '--for', '2', '--keep', '--yes', '--format', 'json']
    expect(JSON.parse((await broker.run(args)).stdout)).toMatchObject({
      outcome: 'kept',
      weaker: [expect.any(String)],
      comparison: { from: 'file', to: 'memory', verdict: { outcome: 'not-measurable' } },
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
