import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { hasProcessExited } from '../../../wire/index.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()
const options = { groupId: 'g', topics: 't', sessionTimeoutMs: 1_800_000 }
const sdk = new URL('../../../dist/broker/bundle/client.js', import.meta.url).href
const source = `
  import { connect } from '${sdk}'
  await (await connect(process.argv[1])).consumer(${JSON.stringify(options)}).join()
  console.log('joined')`

it.runIf(process.platform === 'linux')(
  'a consumer takes over from a process that a signal has ended',
  async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const child = spawn(process.execPath, ['--input-type=module', '-e', source, broker().url])
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    const id = (await one.admin().describeGroup('g')).members[0]?.memberId ?? ''
    expect(hasProcessExited(id)).toBe(false)
    child.kill('SIGTERM')
    expect(await once(child, 'exit')).toEqual([null, 'SIGTERM'])
    const [elsewhere, untagged] = [id.replace(/@\w+/, `@${'0'.repeat(16)}`), id.replace(/@.*/, '')]
    expect([id, elsewhere, untagged].map(hasProcessExited)).toEqual([true, false, false])
    const consumer = one.consumer(options)
    await consumer.join()
    await until(() => consumer.assignment.length > 0)
  },
)

it.runIf(process.platform === 'linux')(
  'a worker on another broker takes over the job of a killed process',
  async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll(() => ({ drainMs: 100 }))
    const [first = '', second = ''] = nodeNames.map(node => nodes.running.get(node)?.url)
    const successor = await connect(second)
    onTestFinished(() => successor.close({ timeoutMs: 0 }))
    const jobs = successor.jobs('mail')
    await jobs.add(1, { id: 'a' })
    const worker = `
      import { connect } from '${sdk}'
      const handler = () => new Promise(() => console.log('running'))
      await (await connect(process.argv[1])).jobs('mail').work(handler, { recordLockDurationMs: 3_600_000 })`
    const child = spawn(process.execPath, ['--input-type=module', '-e', worker, first])
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'data')
    child.kill('SIGKILL')
    void jobs.work(() => 'done')
    expect(await jobs.result('a')).toBe('done')
  },
)
