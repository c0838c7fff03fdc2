// A real ZooKeeper server or three-server ensemble for tests, as child processes on the loopback address. They are
// killed by pid, at the latest when the test process exits, and leave no data behind.

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../bench/free-port.ts'
import { pauseProcess } from '../pause-process.ts'
import { until } from '../until.ts'
import { backendProgram } from './installed.ts'

export interface ZooKeeperServerOptions {
  /** One by default. */
  readonly servers?: 1 | 3
  /** PEM strings. Opens a second, TLS port on each server. */
  readonly tls?: { readonly cert: string; readonly key: string }
  /** Sets `zookeeper.enforceQuota=true`. */
  readonly enforceQuota?: boolean
}

export interface ZooKeeperServers {
  /** `127.0.0.1:PORT` of each server. */
  readonly hosts: readonly string[]
  /** The ports with TLS; empty without `tls`. */
  readonly tlsHosts: readonly string[]
  /** SIGKILL. The server's data is kept. */
  kill(index: number): Promise<void>
  /** Restarts a server with the same data. Resolves once it serves clients. */
  restart(index: number): Promise<void>
  /** SIGSTOP: connections are accepted but get no response. */
  pause(index: number): void
  resume(index: number): void
  /** The index of the leader, once one is elected. An ensemble needs two running servers. */
  leader(): Promise<number>
  close(): Promise<void>
}

interface Server {
  readonly directory: string
  readonly port: number
  readonly tlsPort: number
  process?: ChildProcess
}

const endedEarly = 'ZooKeeper ended early'
const triesMax = 3
/** Allows for three JVMs starting together on a loaded machine. */
const startMsMax = 120_000

/** Starts the servers and waits until all serve clients. @throws if ZooKeeper is not installed: see `backendProgram` */
export async function startZooKeeper(o: ZooKeeperServerOptions = {}): Promise<ZooKeeperServers> {
  for (let tries = 1; ; tries++)
    try {
      return await startOnce(o)
    } catch (error) {
      // Another program may have taken a port that was free a moment ago.
      if (tries === triesMax || !(error as Error).message.startsWith(endedEarly)) throw error
    }
}

async function startOnce(o: ZooKeeperServerOptions): Promise<ZooKeeperServers> {
  const program = backendProgram('zookeeper')
  if ('skip' in program) throw new Error(program.skip)
  const root = mkdtempSync(join(tmpdir(), 'logloom-zookeeper-'))
  const servers = await makeServers(root, o)

  const abandon = (): void => {
    for (const { process: child } of servers) child?.kill('SIGKILL')
    rmSync(root, { recursive: true, force: true, maxRetries: 3 })
  }
  const kill = async ({ process: child }: Server): Promise<void> => {
    if (child === undefined || hasEnded(child)) return
    const ended = new Promise(resolve => child.once('exit', resolve))
    child.kill('SIGKILL')
    await ended
  }
  const at = (index: number): Server => {
    const server = servers[index]
    if (server === undefined) throw new Error(`there is no server ${index}`)
    return server
  }
  const close = async (): Promise<void> => {
    await Promise.all(servers.map(kill))
    process.off('exit', abandon)
    rmSync(root, { recursive: true, force: true })
  }

  process.once('exit', abandon)
  try {
    await Promise.all(servers.map(server => start(program.path, server, o)))
  } catch (error) {
    await close()
    throw error
  }
  return {
    hosts: servers.map(({ port }) => `127.0.0.1:${port}`),
    tlsHosts: o.tls === undefined ? [] : servers.map(({ tlsPort }) => `127.0.0.1:${tlsPort}`),
    kill: index => kill(at(index)),
    restart: async index => {
      await kill(at(index))
      await start(program.path, at(index), o)
    },
    pause: index => pauseProcess(at(index).process),
    resume: index => void at(index).process?.kill('SIGCONT'),
    leader: () =>
      until(async () => {
        const modes = await Promise.all(servers.map(({ port }) => modeOf(port)))
        const index = modes.findIndex(mode => mode === 'leader' || mode === 'standalone')
        return index >= 0 && index
      }),
    close,
  }
}

/** Writes each server's configuration to its own directory. */
async function makeServers(
  root: string,
  { servers: count = 1, tls }: ZooKeeperServerOptions,
): Promise<readonly Server[]> {
  const ports: number[] = []
  while (ports.length < count * 4) {
    const port = await freePort()
    if (!ports.includes(port)) ports.push(port)
  }
  const take = (): number => ports.pop() ?? 0
  const servers = Array.from({ length: count }, (_, i) => {
    const directory = join(root, `${i + 1}`)
    return { directory, port: take(), tlsPort: take() }
  })
  const members =
    count === 1 ? [] : servers.map((_, i) => `server.${i + 1}=127.0.0.1:${take()}:${take()}`)
  for (const [i, { directory, port, tlsPort }] of servers.entries()) {
    mkdirSync(directory)
    writeFileSync(join(directory, 'myid'), `${i + 1}`)
    const lines = [
      `dataDir=${directory}`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${port}`,
      // Allow one-second sessions, so that a test can wait for one to expire.
      'tickTime=500',
      'minSessionTimeout=1000',
      'maxSessionTimeout=40000',
      'initLimit=40',
      'syncLimit=10',
      'admin.enableServer=false',
      '4lw.commands.whitelist=srvr',
      ...members,
    ]
    if (tls !== undefined) {
      const keyFile = join(directory, 'server.pem')
      writeFileSync(keyFile, `${tls.key}${tls.cert}`, { mode: 0o600 })
      lines.push(
        'secureClientPortAddress=127.0.0.1',
        `secureClientPort=${tlsPort}`,
        'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
        `ssl.keyStore.location=${keyFile}`,
        'ssl.keyStore.type=PEM',
        'ssl.clientAuth=none',
      )
    }
    writeFileSync(join(directory, 'zoo.cfg'), `${lines.join('\n')}\n`)
  }
  return servers
}

/** Resolves once the server serves clients. */
async function start(jars: string, server: Server, o: ZooKeeperServerOptions): Promise<void> {
  const child = spawn(
    'java',
    [
      '-Xmx256m',
      '-XX:+UseSerialGC',
      '-XX:TieredStopAtLevel=1',
      '-XX:-UsePerfData',
      // Tests kill processes, not the machine, so fsync is unnecessary.
      '-Dzookeeper.forceSync=no',
      `-Dzookeeper.enforceQuota=${o.enforceQuota === true}`,
      '-cp',
      join(jars, '*'),
      'org.apache.zookeeper.server.quorum.QuorumPeerMain',
      join(server.directory, 'zoo.cfg'),
    ],
    { stdio: ['ignore', 'ignore', 'pipe'] },
  )
  server.process = child
  let said = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    said = `${said}${text}`.slice(-4_000)
  })
  child.once('error', error => {
    said += error.message
  })
  await until(async () => {
    if (hasEnded(child)) throw new Error(`${endedEarly}: ${said}`)
    return modeOf(server.port)
  }, startMsMax)
}

function hasEnded({ pid, exitCode, signalCode }: ChildProcess): boolean {
  return pid === undefined || exitCode !== null || signalCode !== null
}

/** The server's mode: `standalone`, `leader` or `follower`; undefined while it is not serving. */
function modeOf(port: number): Promise<string | undefined> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1', () => socket.write('srvr'))
    let response = ''
    socket.setEncoding('utf8').on('data', (text: string) => {
      response += text
    })
    socket.setTimeout(1_000, () => socket.destroy())
    socket.on('error', () => {})
    socket.on('close', () => resolve(/^Mode: (\w+)$/m.exec(response)?.[1]))
  })
}
