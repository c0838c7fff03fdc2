// Kafka clients and tools, each with its checks. `tools` is the directory that setup.sh has filled.

import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { quickStartOptions } from '../../harness/kafka.ts'
import { type GroupProtocol, groupProtocols } from '../../support/kafka/members.ts'
import {
  createDirectory,
  removeDirectorySync,
  withDirectory,
} from '../../support/temp-directory.ts'
import { checkOutput } from './check-output.ts'
import { exactlyOnce } from './exactly-once.ts'
import { migration } from './migration.ts'
import { mirror } from './mirror.ts'
import { type ProcessResult, type RunOptions, run } from './process.ts'
import { racks } from './racks.ts'
import { startRealKafka } from './real-kafka.ts'
import { schemas } from './schemas.ts'
import { shareQueueOnCluster, shareQueueOnOneBroker } from './share-queue.ts'

export interface Environment {
  readonly bootstrap: string
  readonly tools: string
}

/** @returns a summary @throws if a check fails */
export type Program = (env: Environment) => Promise<string>

const sources = fileURLToPath(new URL('../../../../test/compatibility/kafka/', import.meta.url))

export function java(
  { tools }: Environment,
  program: string,
  ...args: readonly string[]
): readonly string[] {
  const logging = `-Dlog4j2.configurationFile=file:${sources}../../harness/log4j2.properties`
  // The clients and tools are those of the server's release. Connect and Streams are one release older (pom.xml).
  const jars = program === 'WordCount' || program.includes('.connect.') ? 'lib' : 'server'
  const classes = `${tools}/classes:${tools}/${jars}/*`
  return ['java', '-Xmx256M', ...quickStartOptions, logging, '-cp', classes, program, ...args]
}

function must(condition: boolean, what: string, { code, err, out }: ProcessResult): void {
  if (condition) return
  const lastLines = `${out}\n${err}`.trim().split('\n').slice(-8).join('\n').slice(0, 2000)
  throw new Error(`${what} (exit code ${code})\n${lastLines}`)
}

/** Runs a program with each group protocol. */
function both(program: (protocol: GroupProtocol) => Program): Program {
  return async env => {
    const facts: string[] = []
    for (const protocol of groupProtocols)
      try {
        facts.push(`${protocol}: ${await program(protocol)(env)}`)
      } catch (cause) {
        throw new Error(`${protocol}: ${(cause as Error).message}`, { cause })
      }
    return facts.join(' | ')
  }
}

function client(
  name: string,
  command: (env: Environment) => readonly string[],
  protocol: GroupProtocol = 'classic',
): Program {
  return async env => {
    const id = `${name}-${protocol}-${process.pid}`
    const args = [...command(env), env.bootstrap, `test-${id}`, `group-${id}`]
    const ended = await run(args, { cwd: env.tools, env: { GROUP_PROTOCOL: protocol } })
    const { facts, faults } = checkOutput(ended.out)
    must(ended.code === 0 && faults.length === 0, faults.slice(0, 4).join('; '), ended)
    return facts
  }
}

function python(file: string): (env: Environment) => readonly string[] {
  return ({ tools }) => [`${tools}/venv/bin/python`, `${sources}${file}`]
}

const tool = 'org.apache.kafka.tools'

const consoleTools =
  (protocol: GroupProtocol): Program =>
  async env => {
    const { bootstrap } = env
    const name = `console-${protocol}`
    const server = ['--bootstrap-server', bootstrap]
    const use = (
      program: string,
      args: readonly string[],
      options?: RunOptions,
    ): Promise<ProcessResult> => run(java(env, `${tool}.${program}`, ...args, ...server), options)
    const input = Array.from({ length: 100 }, (_, i) => `line ${i}\n`).join('')
    const sent = await use('ConsoleProducer', ['--topic', name], { input })
    must(sent.code === 0, 'the console producer failed', sent)
    const reading = ['--topic', name, '--from-beginning', '--max-messages', '100']
    const read = await use('consumer.ConsoleConsumer', [
      ...reading,
      '--group',
      name,
      '--command-property',
      `group.protocol=${protocol}`,
    ])
    must(read.out.endsWith(input), 'the console consumer read something else', read)
    const group = ['--describe', '--group', name]
    const shown = await use('consumer.group.ConsumerGroupCommand', group)
    must(
      new RegExp(`${name} +${name} +0 +100 +100 +0`).test(shown.out),
      'the group has a lag',
      shown,
    )
    const listed = await use('consumer.group.ConsumerGroupCommand', ['--list', '--type', protocol])
    must(listed.out.includes(name), 'the group is not listed with its type', listed)
    const verified = ['--topic', `verified-${protocol}`, '--max-messages', '5000']
    const made = await use('VerifiableProducer', verified)
    must(/"sent":5000,"acked":5000/.test(made.out), 'not all was acked', made)
    const taken = await use('VerifiableConsumer', [
      ...verified,
      '--group-id',
      `verified-${protocol}`,
      '--group-protocol',
      protocol,
      '--reset-policy',
      'earliest',
    ])
    must(/shutdown_complete/.test(taken.out), 'not all was consumed', taken)
    return 'console and verifiable producer and consumer; the group has no lag'
  }

const groupAdminSteps = `members: [one:1]
offsets: [5@0, 7@-1]
alter: UnknownMemberIdException
delete: GroupNotEmptyException
delete subscribed: GroupSubscribedToTopicException
delete other: ok
remove: ok
alter: ok
listed: [Empty]
offsets: [1@-1]
delete: ok
listed: []
`

const groupAdmin =
  (protocol: GroupProtocol): Program =>
  async env => {
    const name = `admin-${protocol}-${process.pid}`
    const ended = await run(java(env, 'GroupAdmin', env.bootstrap, name, protocol))
    must(ended.out === groupAdminSteps, `the steps had other outcomes:\n${ended.out}`, ended)
    return `${groupAdminSteps.trim().split('\n').length} steps`
  }

/** kafka-configs, kafka-console-share-consumer, kafka-share-groups, kafka-groups and kafka-metadata-quorum. */
const shareTools: Program = async env => {
  const name = `share-${process.pid}`
  const expectOutput = async (program: string, args: string, expected: RegExp): Promise<void> => {
    const command = [
      `${tool}.${program}`,
      '--bootstrap-server',
      env.bootstrap,
      ...args.split(' '),
    ] as const
    const ended = await run(java(env, ...command))
    must(
      ended.code === 0 && expected.test(ended.out),
      `${program} ${args}: expected ${expected}`,
      ended,
    )
  }
  const input = Array.from({ length: 10 }, (_, i) => `job ${i}\n`).join('')
  const sent = await run(['kcat', '-b', env.bootstrap, '-P', '-t', name], { input })
  must(sent.code === 0, 'kcat could not send', sent)
  const groups = 'consumer.group.ShareGroupCommand'
  const [group, topic] = [`--group ${name}`, `--topic ${name}`]
  const entity = `--entity-type groups --entity-name ${name}`
  const steps: readonly (readonly [program: string, args: string, expected: RegExp])[] = [
    [
      'ConfigCommand',
      `--alter ${entity} --add-config share.auto.offset.reset=earliest`,
      /Completed/,
    ],
    ['consumer.ConsoleShareConsumer', `${group} ${topic} --max-messages 10`, new RegExp(input)],
    ['GroupsCommand', '--list', new RegExp(`${name} +Share +share`)],
    [groups, `--describe ${group} --state`, /Empty +0/],
    [
      groups,
      `--reset-offsets ${group} ${topic} --to-earliest --execute`,
      new RegExp(`${name} +0 +0`),
    ],
    [groups, `--describe ${group} --offsets`, new RegExp(`${name} +0 +0 +10`)],
    [groups, `--delete-offsets ${group} ${topic}`, /Successful/],
    [groups, `--delete ${group}`, /was successful/],
    ['MetadataQuorumCommand', 'describe --status', /MaxFollowerLag: +0/],
  ]
  for (const step of steps) await expectOutput(...step)
  return `${steps.length} commands`
}

const expectedPositions = `5@0: 5
3@0: 3
5@7: 5
50@7: OffsetOutOfRangeException
partitions: 10000
`

const positions: Program = async env => {
  const ended = await run(java(env, 'Positions', env.bootstrap, `positions-${process.pid}`), {
    timeoutMs: 120_000,
  })
  must(ended.out === expectedPositions, `the steps had other outcomes:\n${ended.out}`, ended)
  return 'no false truncation; 10,000 partitions described'
}

/** Kafka Streams with exactly_once_v2 counts each word once, even if it is killed and restarted. */
const wordCount: Program = async env => {
  const { bootstrap } = env
  const name = `words-${process.pid}`
  const state = createDirectory()
  const lines = Array.from({ length: 3000 }, (_, i) => `w${i % 7} all\n`)
  const send = async (some: readonly string[]): Promise<void> => {
    const kcat = [
      'kcat',
      '-b',
      bootstrap,
      '-P',
      '-t',
      `${name}-in`,
      '-X',
      'enable.idempotence=true',
    ]
    const sent = await run(kcat, { input: some.join('') })
    must(sent.code === 0, 'kcat could not send', sent)
  }
  const counted = async (): Promise<readonly (readonly string[])[]> => {
    const kcat = ['kcat', '-b', bootstrap, '-C', '-e', '-q', '-t', `${name}-out`]
    const committed = ['-X', 'isolation.level=read_committed', '-f', '%k %s\n']
    const { out } = await run([...kcat, ...committed])
    return out
      .trim()
      .split('\n')
      .map(line => line.split(' '))
  }
  const [program = '', ...args] = java(env, 'WordCount', bootstrap, name, state)
  const start = (): ReturnType<typeof spawn> => spawn(program, args, { stdio: 'ignore' })
  const reached = async (count: number): Promise<void> => {
    const until = Date.now() + 60_000
    for (;;) {
      const all = (await counted()).filter(([word]) => word === 'all').length
      if (all >= count) return
      if (Date.now() > until) throw new Error(`${all} of ${count} words were counted in a minute`)
      await sleep(300)
    }
  }
  let streams: ReturnType<typeof spawn> | undefined
  try {
    await send(lines.slice(0, 1000))
    streams = start()
    await reached(500)
    await send(lines.slice(1000))
    streams.kill('SIGKILL')
    streams = start()
    await reached(lines.length)
  } finally {
    streams?.kill('SIGKILL')
    removeDirectorySync(state)
  }
  const last = new Map<string, number>()
  for (const [word = '', count] of await counted()) {
    if (Number(count) !== (last.get(word) ?? 0) + 1)
      throw new Error(`${word} was counted ${count} after ${last.get(word)}`)
    last.set(word, Number(count))
  }
  return `${lines.length} lines counted exactly once, through a kill -9`
}

/** Connect copies a file into a topic, and the topic into another file. */
const connectFiles =
  (protocol: GroupProtocol): Program =>
  async env => {
    const folder = createDirectory()
    const file = (name: string): string => join(folder, name)
    const write = (name: string, settings: Readonly<Record<string, string>>): string => {
      const text = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
      writeFileSync(file(name), text.join(''))
      return file(name)
    }
    const topic = `files-${protocol}-${process.pid}`
    const converter = 'org.apache.kafka.connect.storage.StringConverter'
    const connector = 'org.apache.kafka.connect.file.FileStream'
    const content = Array.from({ length: 500 }, (_, i) => `line ${i}\n`).join('')
    writeFileSync(file('from.txt'), content)
    const settings = [
      write('worker', {
        'bootstrap.servers': env.bootstrap,
        'consumer.group.protocol': protocol,
        'key.converter': converter,
        'value.converter': converter,
        'offset.storage.file.filename': file('offsets'),
        'offset.flush.interval.ms': '500',
        listeners: 'http://127.0.0.1:0',
      }),
      write('source', {
        name: 'source',
        'connector.class': `${connector}SourceConnector`,
        file: file('from.txt'),
        topic,
      }),
      write('sink', {
        name: topic,
        'connector.class': `${connector}SinkConnector`,
        file: file('to.txt'),
        topics: topic,
      }),
    ]
    const [program = '', ...args] = java(
      env,
      'org.apache.kafka.connect.cli.ConnectStandalone',
      ...settings,
    )
    const worker = spawn(program, args, { stdio: 'ignore' })
    try {
      const until = Date.now() + 90_000
      const copied = (): string => {
        try {
          return readFileSync(file('to.txt'), 'utf8')
        } catch {
          return ''
        }
      }
      while (copied() !== content) {
        if (Date.now() > until)
          throw new Error(`${copied().length} of ${content.length} bytes arrived`)
        await sleep(200)
      }
    } finally {
      worker.kill('SIGKILL')
      removeDirectorySync(folder)
    }
    return '500 lines from file to topic to file'
  }

/** Sends the same requests to a real Kafka and compares the responses: fixed cases, then a few generated sequences. */
const compare: Program = async ({ bootstrap, tools }) => {
  const kafka = await startRealKafka(tools, {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
  try {
    const program = fileURLToPath(new URL('compare/run.js', import.meta.url))
    const command = [process.execPath, program, bootstrap, kafka.bootstrap]
    const compared = await run(command, { timeoutMs: 240_000 })
    must(compared.code === 0, 'responses differ', compared)
    const generator = fileURLToPath(new URL('generated/run.js', import.meta.url))
    const seeds = ['--kafka', kafka.bootstrap, '--seeds', '12']
    const generated = await run([process.execPath, generator, tools, ...seeds], {
      timeoutMs: 480_000,
    })
    // The shrunk sequences come first, and are longer than what `must` shows.
    if (generated.code !== 0)
      throw new Error(`generated sequences failed\n${generated.out}${generated.err}`)
    return [compared, generated].map(({ out }) => out.trim().split('\n').at(-1)).join(' | ')
  } finally {
    await kafka.stop()
  }
}

/** A smoke test of the benchmarks against Kafka; their figures are ignored. */
const speed: Program = ({ tools }) =>
  withDirectory(async folder => {
    const program = fileURLToPath(new URL('../../../bench/main.js', import.meta.url))
    const where = ['--results', join(folder, 'results'), '--docs', join(folder, 'docs')]
    const names = ['workloads', 'workloads-settings', 'replicated']
    const command = [process.execPath, program, '--tiny', '--only', names.join(), ...where]
    const env = { KAFKA_HOME: join(tools, 'server'), BENCH_DIR: folder }
    const ended = await run(command, { env, timeoutMs: 480_000 })
    const isDone = names.every(name => ended.err.includes(`${name}: done`))
    must(ended.code === 0 && isDone, 'nothing was measured', ended)
    const page = readFileSync(join(folder, 'docs/benchmarks/java.md'), 'utf8')
    const workloadRows =
      page.match(/^\| `[\w:-]+` \| [\d,]+( \| [\d.,]+ \(\S+\)){3} \| .* \|$/gm) ?? []
    must(workloadRows.length === 6, 'the table of workloads is incomplete', ended)
    return `${workloadRows.length} rows of figures`
  })

/** kcat writes a table with each codec and its default batch size, and reads the changelog. */
const tables: Program = async env => {
  const { bootstrap } = env
  const name = `table-${process.pid}`
  // kafka-topics cannot create it, because it rejects settings that it does not know.
  const created = await run([...python('tools/create_table.py')(env), bootstrap, name])
  must(created.code === 0, 'the table was not created', created)
  const described = await run(
    java(
      env,
      `${tool}.TopicCommand`,
      '--bootstrap-server',
      bootstrap,
      '--describe',
      '--topic',
      name,
    ),
  )
  must(described.out.includes('logloom.table=true'), 'the setting is not shown', described)
  const kcat = ['kcat', '-b', bootstrap, '-t', name, '-K:', '-Z']
  const count = 12_000
  let changes = ''
  for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd']) {
    const input = `${Array.from({ length: count }, (_, i) => `${codec}:${i}\n`).join('')}none:\n`
    const sent = await run([...kcat, '-P', '-z', codec, '-X', 'enable.idempotence=true'], { input })
    must(sent.code === 0, `kcat could not send with ${codec}`, sent)
    changes += input.replace(/:\n$/, ':NULL\n')
  }
  const refused = await run([...kcat, '-P', '-X', `transactional.id=${name}`], { input: 'k:v\n' })
  must(refused.code !== 0, 'a transaction has written the table', refused)
  const read = await run([...kcat, '-C', '-e', '-q'])
  must(read.out === changes, 'the changelog differs', read)
  const page = await fetch(`http://${bootstrap}/tables/${name}/rows`)
  const { rows } = (await page.json()) as { rows: readonly { key: string; value: string }[] }
  const found = rows.map(({ key, value }) => `${key}=${value}`).join()
  const expected = ['gzip', 'lz4', 'snappy', 'zstd'].map(key => `${key}=${count - 1}`).join()
  if (found !== expected) throw new Error(`the rows are ${found}`)
  return `${rows.length} rows from ${5 * (count + 1)} records; a transaction is rejected`
}

function inRacks(
  reader: (env: Environment) => readonly string[],
  leavesUnreachable = true,
): Program {
  return async env => {
    const commands = {
      reader: reader(env),
      leavesUnreachable,
      topics: java(env, `${tool}.TopicCommand`),
    }
    return `3 nodes: ${await racks(commands, 3)} | 6 nodes: ${await racks(commands, 6)}`
  }
}

/** Generates a plan, executes it with throttles, verifies it, and does the same with the rollback plan. */
const reassignTool: Program = env =>
  withDirectory(async directory => {
    const use = async (program: string, ...args: readonly string[]): Promise<string> => {
      const server = ['--bootstrap-server', env.bootstrap]
      const ended = await run(java(env, `${tool}.${program}`, ...args, ...server))
      must(ended.code === 0 && !/Exception/.test(ended.out), `${args.join(' ')} failed`, ended)
      return ended.out
    }
    const reassign = (...args: readonly string[]) =>
      use('reassign.ReassignPartitionsCommand', ...args)
    const save = (json: string | undefined): string => {
      const path = join(directory, 'input.json')
      writeFileSync(path, json ?? '')
      return path
    }
    const plansIn = (out: string): readonly string[] => out.match(/^\{"version".*/gm) ?? []
    const topic = `reassigned-${process.pid}`
    await use('TopicCommand', '--create', '--topic', topic, '--partitions', '2')
    const topics = save(JSON.stringify({ version: 1, topics: [{ topic }] }))
    const generate = ['--generate', '--topics-to-move-json-file', topics, '--broker-list', '1']
    let plan = plansIn(await reassign(...generate)).at(-1)
    for (let round = 0; round < 2; round++) {
      const file = ['--reassignment-json-file', save(plan)]
      const throttles = ['--throttle', '50000000', '--replica-alter-log-dirs-throttle', '50000000']
      plan = plansIn(await reassign('--execute', ...file, ...throttles))[0]
      await reassign(...(round === 0 ? ['--list'] : ['--cancel', ...file]))
      const verified = await reassign('--verify', ...file)
      if (!/is completed/.test(verified)) throw new Error(`not completed: ${verified}`)
    }
    return 'generate, execute with throttles, list, verify, roll back, cancel, verify'
  })

export const programs: Readonly<Record<string, Program>> = {
  kcat: client('kcat', () => [`${sources}clients/kcat.sh`]),
  kafkajs: client('kafkajs', ({ tools }) => ['node', `${tools}/kafkajs.mjs`]),
  platformatic: both(protocol =>
    client('platformatic', ({ tools }) => ['node', `${tools}/platformatic.mjs`], protocol),
  ),
  'confluent-kafka-python': both(protocol =>
    client('confluent', python('clients/confluent.py'), protocol),
  ),
  aiokafka: client('aiokafka', python('clients/aio_kafka.py')),
  'kafka-python': client('kafka-python', python('clients/kafka_python.py')),
  java: both(protocol => client('java', env => java(env, 'Client'), protocol)),
  'console tools': both(consoleTools),
  'group admin': both(groupAdmin),
  'exactly-once java': both(protocol => env => exactlyOnce(java(env, 'Copier'), protocol)),
  'exactly-once librdkafka': both(
    protocol => env => exactlyOnce(python('tools/copier.py')(env), protocol),
  ),
  'migration java': env => migration(java(env, 'Members')),
  'migration librdkafka': env => migration(python('tools/members.py')(env)),
  'reassign tool': reassignTool,
  'share tools': shareTools,
  positions,
  'racks java': inRacks(env => java(env, 'RackReader')),
  'racks kcat': inRacks(() => [`${sources}tools/rack-reader.sh`], false),
  'racks librdkafka': inRacks(python('tools/rack_reader.py')),
  'share queue': env => shareQueueOnOneBroker(java(env, 'ShareWorker')),
  'share queue cluster': env => shareQueueOnCluster(java(env, 'ShareWorker')),
  tables,
  schemas: env => withDirectory(data => schemas(python('clients/serializers.py')(env), data)),
  streams: wordCount,
  connect: both(connectFiles),
  compare,
  speed,
  mirror: env => mirror(env, (program, ...args) => java(env, program, ...args)),
}
