// Runs the commands of transcript.txt in zkCli, and compares the output with the rest of that file. The file was
// recorded on ZooKeeper: `UPDATE_TRANSCRIPT=1` with `--server zookeeper` records it again.

import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { freePort } from '../../../harness/free-port.ts'
import { TestCa } from '../../../support/broker/core/security/certificates.ts'
import { run } from '../../kafka/process.ts'
import { java, makeDirectory } from '../program.ts'
import { type Environment, type ServerOptions, startServer } from '../server.ts'
import { localSuite } from '../suite.ts'

const file = new URL(
  '../../../../../test/compatibility/zookeeper/zkcli/transcript.txt',
  import.meta.url,
)

export const zkcli = localSuite({
  transcript: env => compareTranscript(env, {}, []),
  'transcript over TLS': env => {
    const ca = new TestCa()
    const caFile = join(makeDirectory(), 'ca.pem')
    writeFileSync(caFile, ca.cert)
    const tls = { ...ca.issue({ names: ['localhost', '127.0.0.1'] }), ca: ca.cert }
    return compareTranscript(env, { tls }, [
      '-Dzookeeper.client.secure=true',
      '-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty',
      `-Dzookeeper.ssl.trustStore.location=${caFile}`,
      '-Dzookeeper.ssl.trustStore.type=PEM',
    ])
  },
})

/** Runs the commands in one zkCli session. @returns its output, with each command after `> ` */
export async function runZkCli(
  { tools }: Environment,
  port: number,
  commands: readonly string[],
  javaFlags: readonly string[] = [],
): Promise<string> {
  const classpath = [join(tools, 'classes'), join(tools, 'curator/*')].join(delimiter)
  const flags = [
    ...javaFlags,
    '-Dslf4j.internal.verbosity=ERROR',
    '-Dfile.encoding=UTF-8',
    '-Dstdout.encoding=UTF-8',
    '-cp',
    classpath,
  ]
  const { code, out, err } = await run(
    [...java, ...flags, 'ZkCliScript', '-server', `127.0.0.1:${port}`, '-timeout', '40000'],
    { input: commands.join('\n'), timeoutMs: 300_000 },
  )
  if (code !== 0) throw new Error(`zkCli exited with ${code}: ${`${out}${err}`.slice(-2000)}`)
  return out
}

async function compareTranscript(
  env: Environment,
  options: Pick<ServerOptions, 'tls'>,
  javaFlags: readonly string[],
): Promise<void> {
  const expected = readFileSync(file, 'utf8')
  const commands = expected.match(/(?<=^> ).*/gm) ?? []
  const port = await freePort()
  const server = await startServer(env, { ...options, port })
  let actual: string
  try {
    actual = normalize(await runZkCli(env, port, commands, javaFlags))
  } finally {
    await server.kill()
  }
  if (env.kind === 'zookeeper' && process.env['UPDATE_TRANSCRIPT'] === '1')
    writeFileSync(file, actual)
  else if (actual !== expected) throw new Error(differences(actual, expected))
}

/** Compares command by command. */
function differences(actual: string, expected: string): string {
  const actualParts = actual.split(/^(?=> )/m)
  return expected
    .split(/^(?=> )/m)
    .flatMap((part, i) =>
      part === actualParts[i] ? [] : `\nexpected:\n${part}got:\n${actualParts[i]}`,
    )
    .join('')
}

/**
 * Moves watch events to the end, because another thread prints them, and replaces times and session ids. Zxids become
 * their rank, which still shows which ones are equal and how they are ordered.
 */
function normalize(output: string): string {
  const event = /\nWATCHER::\n|\n(WatchedEvent .*)\n/g
  const events = [...output.matchAll(event)].flatMap(([, line]) => line ?? [])
  const text = `${output.replaceAll(event, '')}\n${events.join('\n')}\n`
    .replace(/^Connecting to .*\n/, '')
    .replaceAll(/^([cm]time) = .*$/gm, '$1 = TIME')
    .replaceAll(/^ephemeralOwner = 0x(?!0$).*$/gm, 'ephemeralOwner = SESSION')
  const zxid = /(?<=[cmp]Zxid = )0x\w+|(?<=zxid: )\d+/g
  const zxids = [...new Set(text.match(zxid)?.map(Number))].sort((a, b) => a - b)
  return text.replaceAll(zxid, found => `#${zxids.indexOf(Number(found))}`)
}
