// The manual, the pinned versions and the installed servers agree.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { type BackendProgram, backendProgram } from '../../../harness/installed.ts'
import { rootDirectory } from '../../../repo/sources.ts'
import { startEtcd } from '../../../support/backends/etcd-server.ts'

interface Server {
  readonly program: BackendProgram
  /** In the manual. */
  readonly name: string
  /** A file below `test/`, and where it has the version. */
  readonly pin: readonly [string, RegExp]
  /** The command that prints the version of the installation, and where. */
  readonly installed: (path: string) => readonly [readonly string[], RegExp]
}

const servers: readonly Server[] = [
  {
    program: 'zookeeper',
    name: 'ZooKeeper',
    pin: ['support/backends/pom.xml', />zookeeper<\/artifactId><version>([^<]+)/],
    installed: path => [
      ['java', '-cp', `${path}/*`, 'org.apache.zookeeper.version.VersionInfoMain'],
      /version ([\d.]+)/,
    ],
  },
  {
    program: 'kafka',
    name: 'Kafka',
    pin: ['compatibility/kafka/server/pom.xml', />kafka_2\.13<\/artifactId><version>([^<]+)/],
    installed: path => [['java', '-cp', `${path}/*`, 'kafka.Kafka', '--version'], /^([\d.]+)\s/m],
  },
  {
    program: 'etcd',
    name: 'etcd',
    pin: ['support/backends/etcd/go.mod', /etcd\/server\/v3 v(\S+)/],
    installed: path => [[path, '--version'], /etcd Version: (\S+)/],
  },
  {
    program: 'minio',
    name: 'MinIO',
    pin: ['support/backends/install.sh', /^minio_version=([\d.]{10})/m],
    installed: path => [[path, '--version'], /version \D*(\d{4}.\d\d.\d\d)/],
  },
]

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')
const manual = read('docs/operate/backends.md')
const reference = read('docs/reference/storage-backends.md')

/** MinIO's versions are dates, with dots or dashes. */
function versionIn(text: string, pattern: RegExp): string {
  const version = pattern.exec(text)?.[1]
  if (version === undefined) throw new Error(`no ${pattern} in: ${text.slice(0, 500)}`)
  return version.replaceAll('-', '.')
}

describe.each(servers)('$name', ({ program, name, pin: [file, pattern], installed }) => {
  const pinned = versionIn(read(`test/${file}`), pattern)
  const found = backendProgram(program)

  it('has the pinned version in the manual', () => {
    expect(versionIn(reference, new RegExp(`^\\| ${name} \\| (\\d\\S*) \\|`, 'm'))).toBe(pinned)
  })

  it.skipIf('skip' in found)(
    'is installed in that version; else run install.sh again',
    async () => {
      const [[command = '', ...args], where] = installed('path' in found ? found.path : '')
      const { stdout, stderr } = await promisify(execFile)(command, args)
      expect(versionIn(stdout + stderr, where)).toBe(pinned)
    },
  )
})

const etcd = backendProgram('etcd')

it.skipIf('skip' in etcd)('etcd starts with the flags that the manual recommends', async () => {
  const [paragraph = ''] = /^\*\*etcd:\*\*.*?\n\n/ms.exec(manual) ?? []
  const flags = paragraph.match(/--[a-z-]+=\w+/g) ?? []
  expect(flags).toContain('--snapshot-catchup-entries=500')
  await (await startEtcd('path' in etcd ? etcd.path : '', { flags })).close()
})
