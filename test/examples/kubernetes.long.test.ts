// Runs three containers of each manifest in examples/kubernetes; only addresses differ. They must form a cluster, pass
// the probes, and survive the loss of one node, or of all if they use a bucket.
//
// Areas: broker/start

import { readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { roleArn, startFakeAws } from '../broker/core/backends/fake-aws.ts'
import { withAdmin } from '../broker/kafka/start-kafka-broker.ts'
import { freePort, freePorts } from '../harness/free-port.ts'
import { type CommandResult, type RunningCommand, run } from '../support/broker/cli/cli-process.ts'
import { TestCa } from '../support/broker/core/security/certificates.ts'
import { startFakeS3 } from '../support/loglets/s3/fake-s3.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { lacksContainers } from './container.ts'
import { type PodSpec, podSpecOf, probeNames } from './manifest.ts'
import { Pod, type Secrets } from './pod.ts'

const nodes = [0, 1, 2]
const test = it.skipIf(lacksContainers)
const podCredentials = [
  '--ca-file=/secrets/tls/tls.crt',
  '--token-file=/secrets/cluster/admin-token',
]

test('a cluster started from the manifest passes its probes and survives the loss of a node', async () => {
  const spec = podSpecOf('logloom.yaml')
  const { secrets, env } = createSecrets()
  const ports = await freePorts(nodes.length)
  const peerPorts = await freePorts(nodes.length)
  const kafkaPorts = await freePorts(nodes.length)
  const forwarded = await Promise.all(kafkaPorts.map(port => startService([port])))
  const pods = nodes.map(node => {
    const fields = {
      'metadata.name': `logloom-${node}`,
      "metadata.labels['apps.kubernetes.io/pod-index']": `${node}`,
      'metadata.namespace': 'default',
    }
    const localize = (argument: string): string =>
      argument
        .replace(`logloom-${node}.logloom-nodes.default.svc:5640`, `localhost:${ports[node]}`)
        .replace('=9092', `=${kafkaPorts[node]}`)
        .replace(`=localhost:1909${node}`, `=localhost:${forwarded[node]}`)
        .replace(
          /logloom-(\d)\.logloom-nodes:5740/g,
          (_, peer) => `127.0.0.1:${peerPorts[Number(peer)]}`,
        )
        .replace('0.0.0.0', '127.0.0.1')
    return new Pod(spec, { fields, secrets, localize, env: { LOGLOOM_PORT: `${ports[node]}` } })
  })
  const running = await Promise.all(pods.map((pod, i) => startBroker(spec, pod, ports[i])))

  const url = ports.map(port => `wss://localhost:${port}`).join(',')
  const logloom = (args: string, input = '') =>
    run([...args.split(' '), '--url', url], { env, input })
  await succeed(logloom('health --wait 60'))
  await succeed(logloom('topic create orders --partitions 3'))
  await succeed(logloom('produce orders', 'one\ntwo\n'))
  // A segment that was created while a node was unresponsive has only two replicas, until it is replaced.
  await succeed(logloom('health --wait 60'))
  expect(await kafkaPortsAt(ports[0], env)).toEqual(ports)
  expect(await kafkaPortsAt(forwarded[0], env)).toEqual(forwarded)

  const [pod] = pods as [Pod]
  expect((await pod.run(['touch', '/file'])).stderr).toContain('Read-only file system')
  // As with `kubectl exec`. These need a temporary file, and a replay of the past.
  const exec = (args: string, input = '') =>
    pod.run(['logloom', ...args.split(' '), '--url', url, ...podCredentials], input)
  await succeed(exec('produce people --input csv', 'name\nAnn\n'))
  await succeed(exec('topic delete people'))
  const { stdout: history } = await exec('history')
  const [undo = ''] = /(?<=logloom )(restore|topic undelete) .*/.exec(history) ?? []
  await succeed(exec(undo.trim()))
  expect((await exec('consume people -e')).stdout).toBe('{"name":"Ann"}\n')

  running[0]?.child.kill('SIGKILL')
  await succeed(logloom('produce orders', 'three\n'))
  const { stdout } = await logloom('consume orders -e')
  expect(stdout.trim().split('\n').sort()).toEqual(['one', 'three', 'two'])
  await startBroker(spec, pod, ports[0])
  await succeed(logloom('health --wait 60'))
})

test('brokers without volumes use their role, and keep all records when all pods are replaced', async () => {
  const manifest = podSpecOf('logloom-s3.yaml')
  const { secrets, env } = createSecrets()
  const [s3, aws] = [await startFakeS3(), await startFakeAws()]
  onTestFinished(async () => void (await Promise.all([s3.close(), aws.close()])))
  const endpoints: number[] = []
  const service = await startService(endpoints)

  const startPod = async (suffix: string) => {
    const [port, peerPort] = [await freePort(), await freePort()]
    const pod = new Pod(manifest, {
      fields: {
        'metadata.name': `logloom-7d9c6b5f48-${suffix}`,
        'metadata.namespace': 'default',
        'status.podIP': '127.0.0.1',
      },
      // EKS mounts the role's token, and sets the first two variables.
      secrets: { ...secrets, 'logloom-tls': { ...secrets['logloom-tls'], role: aws.token } },
      env: {
        AWS_ROLE_ARN: roleArn,
        AWS_WEB_IDENTITY_TOKEN_FILE: '/secrets/tls/role',
        AWS_ENDPOINT_URL_STS: aws.url,
        LOGLOOM_PORT: `${port}`,
      },
      localize: argument =>
        argument
          .replace('my-bucket/logloom?', `logs/logloom?endpoint=${s3.endpoint}&`)
          .replace('logloom.default.svc:5640', `localhost:${service}`)
          .replace(':5740', `:${peerPort}`)
          .replace('0.0.0.0', '127.0.0.1'),
    })
    const running = await startBroker(manifest, pod, port)
    endpoints.push(port)
    return { pod, running }
  }
  const logloom = (args: string, input = '') =>
    run([...args.split(' '), '--url', `wss://localhost:${service}`], { env, input })

  const pods = await Promise.all(['aaaaa', 'bbbbb', 'ccccc'].map(startPod))
  expect(aws.issued).toBeGreaterThanOrEqual(pods.length)
  await succeed(logloom('health --wait 60'))
  const members = async (): Promise<number> =>
    new Set((await logloom('cluster describe')).stdout.match(/logloom-7d9c6b5f48-\w+/g)).size
  await expect.poll(members).toBe(3)
  await succeed(logloom('topic create orders --partitions 3'))
  await succeed(logloom('produce orders', 'one\ntwo\n'))
  for (const { running } of pods) running.child.kill('SIGKILL')
  await Promise.all(pods.map(({ running }) => running.exited))
  // A dry run copies the state to /tmp.
  for (const { pod } of pods.slice(0, 1))
    await succeed(pod.run(['logloom', ...pod.args, '--dry-run']))
  endpoints.length = 0
  await startPod('ddddd')
  await succeed(logloom('produce orders', 'three\n'))
  const { stdout } = await logloom('consume orders -e')
  expect(stdout.trim().split('\n').sort()).toEqual(['one', 'three', 'two'])
})

async function succeed(command: Promise<CommandResult>): Promise<void> {
  const { code, stderr } = await command
  expect(code, stderr).toBe(0)
}

/** Starts the container with the image's entry point, and waits until it passes its probes. */
async function startBroker(
  { containers: [container] }: PodSpec,
  pod: Pod,
  port: number | undefined,
): Promise<RunningCommand> {
  const running = pod.start(['logloom', ...pod.args])
  await running.until(stdout => stdout.includes('ready '))
  // Kubernetes repeats its probes too.
  for (const probe of probeNames)
    await expect
      .poll(() => statusOf(port, container[probe].httpGet.path), { message: probe })
      .toBe(200)
  return running
}

/** The ports that a Kafka client learns from this one. It then asks each broker for its partitions' offsets. */
async function kafkaPortsAt(
  port: number | undefined,
  env: Readonly<Record<string, string>>,
): Promise<readonly number[]> {
  const read = (name: string): string => readFileSync(env[name] as string, 'utf8').trim()
  const kafka = new Kafka({
    brokers: [`localhost:${port}`],
    ssl: { ca: read('LOGLOOM_CA_FILE') },
    sasl: { mechanism: 'plain', username: 'token', password: read('LOGLOOM_TOKEN_FILE') },
    connectionTimeout: 20_000,
    logLevel: logLevel.NOTHING,
  })
  return withAdmin(kafka, async admin => {
    expect(await admin.fetchTopicOffsets('orders')).toHaveLength(3)
    return (await admin.describeCluster()).brokers.map(broker => broker.port)
  })
}

/** Like a Service, forwards each connection to the next of the ports. Returns its own. */
async function startService(ports: readonly number[]): Promise<number> {
  let connections = 0
  const proxy = await TcpProxy.start(() => ports[connections++ % ports.length] ?? 0, {
    onConnection: connection => void (connection.closeMode = 'flush'),
  })
  onTestFinished(() => proxy.close())
  return proxy.port
}

/** The Secrets that README.md describes, and a client's environment variables. */
function createSecrets(): { secrets: Secrets; env: Readonly<Record<string, string>> } {
  const issuer = new TestCa()
  const { cert, key } = issuer.issue({ names: ['localhost', '127.0.0.1'] })
  const token = `lla_${'x'.repeat(43)}\n`
  const directory = temporaryDirectory()
  const env = {
    LOGLOOM_TOKEN_FILE: join(directory, 'token'),
    LOGLOOM_CA_FILE: join(directory, 'ca'),
  }
  writeFileSync(env.LOGLOOM_TOKEN_FILE, token, { mode: 0o600 })
  writeFileSync(env.LOGLOOM_CA_FILE, issuer.cert)
  const secrets = {
    'logloom-cluster': { secret: 'a secret of more than sixteen bytes\n', 'admin-token': token },
    'logloom-tls': { 'tls.crt': cert + issuer.cert, 'tls.key': key },
  }
  return { secrets, env }
}

/** Like a Kubernetes probe, this sends the pod's IP address as the host and does not verify the certificate. */
function statusOf(port: number | undefined, path: string): Promise<number | undefined> {
  const headers = { host: '10.1.2.3:5640' }
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path, headers, rejectUnauthorized: false }, response => {
      response.resume()
      resolve(response.statusCode)
    }).once('error', reject)
  })
}
