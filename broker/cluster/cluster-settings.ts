// Reads and validates a node's cluster settings, before anything is opened.

import { createHash } from 'node:crypto'
import { hostname } from 'node:os'
import {
  labelsMax,
  type NodeTopology,
  pickTopology,
  topologyNamePattern,
  topologyNameRule,
} from '../../loglets/native/topology.ts'
import { type NodeId, nodeIdPattern } from '../../loglets/ports/net.ts'
import { nodeRandom } from '../../loglets/ports/node-clock.ts'
import { LogloomError } from '../../wire/errors.ts'
import { parseKafkaAddress } from '../core/config/kafka-address.ts'
import { flagName, type SettingName, type Settings } from '../core/config/settings.ts'
import { coreSettings } from '../core/config/settings-table.ts'
import { routableAddress } from '../core/config/storage-defaults.ts'
import { readOwnedFile } from '../core/security/file-owner.ts'
import { isLoopback } from '../core/security/origin.ts'
import { secretBytesMin } from './rpc/peer-limits.ts'
import { isSocketUrl, socketUrlOf } from './rpc/socket-url.ts'

export const roles = ['broker', 'logserver'] as const
export type Role = (typeof roles)[number]

export interface ClusterConfig {
  readonly self: NodeId
  /** Where the nodes are listed: in `peers`, or with `storage` in the metastore's registry. */
  readonly peerSource: 'settings' | 'registry'
  /** Peer listeners of all nodes, this one included. Port 0 stands for the bound port. */
  readonly peers: ReadonlyMap<NodeId, string>
  /** Undefined for a single broker with `storage`, which has no cluster secret. */
  readonly listen: { readonly host: string; readonly port: number } | undefined
  /** Where the metastore is: `paxos`, or a storage backend as `KIND://ADDRESS`. */
  readonly metastore: string
  readonly clusterId: string
  /** Set if `self` is a default: the name to use if another host has that one. */
  readonly uniqueName?: NodeId
  /** Empty without a peer listener. */
  readonly clusterSecret: string
  /** Also accepted during a rolling secret rotation: the previous or the next secret. */
  readonly otherClusterSecret?: string
  readonly roles: ReadonlySet<Role>
  readonly topology: NodeTopology
  /** Files for TLS between nodes; undefined without TLS. */
  readonly tls: PeerTlsFiles | undefined
  /** This node joins an existing cluster, and has no vote until it is added. */
  readonly join: boolean
  /** Settings that are accepted but not recommended. */
  readonly warnings: readonly string[]
}

export interface PeerTlsFiles {
  readonly certFile: string
  readonly keyFile: string
  readonly caFile: string
  readonly reloadMs: number
}

const singleNodeId = 'broker'

/** Settings that only apply in a cluster. */
const clusterOnly = [
  'peers',
  'join',
  'peerHost',
  'clusterId',
  'clusterSecret',
  'clusterSecretFile',
  'otherClusterSecretFile',
  'roles',
  'rack',
  'label',
  'peerTlsCertFile',
  'peerTlsKeyFile',
  'peerTlsCaFile',
] as const satisfies readonly SettingName[]

/** With `fromStorage`, these keep the tokens valid that the bucket's brokers have minted. */
export const tokenKeySettings: readonly SettingName[] = [
  'clusterId',
  'clusterSecret',
  'clusterSecretFile',
]

/** The secret of the cluster that `fromStorage` replaces, if one is given. @throws INVALID_CONFIG */
export function readFormerClusterSecret(settings: Settings): string | undefined {
  const isGiven = (settings.clusterSecret || settings.clusterSecretFile) !== ''
  return settings.fromStorage !== '' && isGiven ? secretOf(settings).text : undefined
}

/** Undefined for a standalone broker. @throws INVALID_CONFIG */
export function clusterConfigOf(settings: Settings): ClusterConfig | undefined {
  const { node, peers: list } = settings
  checkAdvertised(settings.advertisedUrl)
  checkKafkaAddress(settings)
  if (settings.storage !== '') return storageConfigOf(settings)
  if (settings.peerUrl !== '')
    throw invalid('peerUrl', 'peerUrl has no effect without storage', 'use --peers instead')
  if (node === '') {
    rejectClusterSettings(settings)
    return undefined
  }
  if (settings.metastore === 'file')
    throw invalid(
      'metastore',
      'metastore=file stores the chain on one node, but a cluster must replicate it',
      'use --metastore paxos, or omit it: it is the default in a cluster',
    )
  checkNodeId(node)
  const peers = new Map(list.map(parsePeer))
  if (peers.size !== list.length) throw invalid('peers', 'a node is listed twice in peers')
  if (!peers.has(node))
    throw invalid(
      'peers',
      `node ${node} is not in peers: list every node of the cluster, including this one`,
    )
  return configWithPeers(settings, node, peers)
}

/** Without a cluster secret, the broker has no peers, and a fixed name so that it fences its predecessor. */
function storageConfigOf(settings: Settings): ClusterConfig {
  const { node, peerHost, peerUrl, clusterId, storage: metastore } = settings
  if (node !== '') checkNodeId(node)
  if (settings.clusterSecret !== '' || settings.clusterSecretFile !== '') {
    if (peerUrl !== '' && !isPeerUrl(peerUrl))
      throw invalid('peerUrl', `peerUrl=${peerUrl} is not ws://HOST:PORT or wss://HOST:PORT`)
    const isEncrypted = settings.peerTlsCertFile !== ''
    if (peerUrl === '' && !isEncrypted && !isLoopback(peerHost) && !settings.insecurePublic)
      throw invalid(
        'peerUrl',
        `the records would cross the network in plain text, between the brokers on ${peerHost}`,
        'set the three --peer-tls-… flags, or --peer-url ws://HOST:PORT in a network that you trust',
      )
    const self = node || defaultNodeId(hostname(), settings.port)
    const url = peerUrl || socketUrlOf(routableAddress(peerHost), 0, isEncrypted)
    const config = configWithPeers(settings, self, new Map([[self, url]]))
    return node === '' ? { ...config, uniqueName: uniqueNodeId(self, hostname()) } : config
  }
  for (const name of ['peerHost', 'peerUrl', 'otherClusterSecretFile', 'peerTlsCertFile'] as const)
    if (settings[name] !== coreSettings[name].default)
      throw invalid(
        name,
        `${name} has no effect on a single broker`,
        `set --cluster-secret-file to run several brokers, or omit --${flagName(name)}`,
      )
  const self = node || singleNodeId
  return {
    self,
    peerSource: 'registry',
    peers: new Map([[self, '']]),
    listen: undefined,
    tls: undefined,
    metastore,
    clusterId,
    clusterSecret: '',
    roles: rolesOf(settings),
    topology: parseTopology(self, settings),
    join: false,
    warnings: [],
  }
}

/** The host name, and the port unless it is the default. A long name keeps its end, where pod names differ. */
export function defaultNodeId(host: string, port: number): NodeId {
  const suffix = port === 0 ? `-${nodeRandom.hex(3)}` : `-${port}`
  const [label = ''] = host.toLowerCase().split('.')
  const name = `${label}${port === coreSettings.port.default ? '' : suffix}`
  return name
    .replace(/[^a-z0-9]/g, '-')
    .slice(-32)
    .replace(/^-*$/, singleNodeId)
    .replace(/^-+/, '')
}

/** A default name with a hash of the whole host name. */
export function uniqueNodeId(name: NodeId, host: string): NodeId {
  const hash = createHash('sha256').update(`${host.toLowerCase()} ${name}`).digest('hex')
  return `${name.slice(0, 23)}-${hash.slice(0, 8)}`
}

function checkNodeId(node: string): void {
  if (!nodeIdPattern.test(node))
    throw invalid(
      'node',
      `${node} is not a valid node id: use 1 to 32 characters from a-z 0-9 -, not starting with -`,
    )
}

function configWithPeers(
  settings: Settings,
  node: NodeId,
  peers: ReadonlyMap<NodeId, string>,
): ClusterConfig {
  const { peerHost, clusterId } = settings
  const secret = secretOf(settings)
  const other = otherSecretOf(settings)
  const tls = tlsOf(settings, peers)
  return {
    tls,
    self: node,
    peerSource: settings.storage === '' ? 'settings' : 'registry',
    peers,
    listen: { host: peerHost, port: Number(new URL(peers.get(node) ?? '').port) },
    metastore: settings.storage || settings.metastore,
    clusterId,
    clusterSecret: secret.text,
    ...(other === undefined ? {} : { otherClusterSecret: other.text }),
    roles: rolesOf(settings),
    topology: parseTopology(node, settings),
    join: settings.join,
    warnings: [...secret.warnings, ...(other?.warnings ?? []), ...plaintextWarnings(peerHost, tls)],
  }
}

/** Either both ends of a connection have certificates, or neither has. */
function tlsOf(settings: Settings, peers: ReadonlyMap<NodeId, string>): PeerTlsFiles | undefined {
  const { peerTlsCertFile: certFile, peerTlsKeyFile: keyFile, peerTlsCaFile: caFile } = settings
  const scheme = certFile === '' ? 'ws:' : 'wss:'
  const key = settings.peerUrl === '' ? 'peers' : 'peerUrl'
  for (const [node, url] of peers)
    if (new URL(url).protocol !== scheme)
      throw invalid(
        key,
        `node ${node} has the address ${url}, but peer TLS is ${certFile === '' ? 'not configured' : 'configured'}`,
        certFile === ''
          ? `set --peer-tls-cert-file, --peer-tls-key-file and --peer-tls-ca-file, or use ws:// in ${key}`
          : `use wss:// for all nodes in ${key}`,
      )
  if (certFile === '') return undefined
  return { certFile, keyFile, caFile, reloadMs: settings.tlsReloadIntervalMs }
}

function plaintextWarnings(peerHost: string, tls: PeerTlsFiles | undefined): readonly string[] {
  return tls !== undefined || isLoopback(peerHost)
    ? []
    : [
        `peer traffic on ${peerHost} is not encrypted: the secret authenticates nodes, ` +
          `but anyone who can read the traffic can read all records; set --peer-tls-cert-file`,
      ]
}

/** Rejects settings that have no effect without a cluster. */
function rejectClusterSettings(settings: Settings): void {
  const remedy = (name: SettingName): string =>
    `set --node and --peers too, or omit --${flagName(name)}`
  const accepted = settings.fromStorage === '' ? [] : tokenKeySettings
  for (const name of clusterOnly.filter(each => !accepted.includes(each)))
    if (String(settings[name]) !== String(coreSettings[name].default))
      throw invalid(
        name,
        `${name} is set, but node is not: it has no effect without a cluster`,
        remedy(name),
      )
  if (settings.metastore !== 'file')
    throw invalid(
      'metastore',
      `metastore=${settings.metastore} needs a cluster`,
      remedy('metastore'),
    )
}

function checkAdvertised(url: string): void {
  if (url === '' || isSocketUrl(url)) return
  throw invalid(
    'advertisedUrl',
    `advertisedUrl=${url} is not an address that clients can connect to`,
    'use the ws://HOST:PORT or wss://HOST:PORT at which clients reach this broker',
  )
}

function checkKafkaAddress({ kafkaAdvertisedAddress: address, kafkaPort }: Settings): void {
  const name = 'kafkaAdvertisedAddress'
  if (address === '') return
  if (parseKafkaAddress(address) === undefined)
    throw invalid(
      name,
      `${name}=${address.slice(0, 300)} is not an address that clients can connect to`,
      'use the HOST:PORT at which clients reach the Kafka port, such as localhost:9092',
    )
  if (kafkaPort === 0)
    throw invalid(
      name,
      `${name} has no effect without kafkaPort`,
      'add --kafka-port, or set --advertised-url for the main port',
    )
}

function parsePeer(text: string): readonly [NodeId, string] {
  const at = text.indexOf('=')
  const [node, url] = [text.slice(0, Math.max(0, at)), text.slice(at + 1)]
  if (!nodeIdPattern.test(node) || !isSocketUrl(url))
    throw invalid('peers', `"${text}" is not NODE=ws://HOST:PORT`)
  if (new URL(url).port === '') throw invalid('peers', `"${text}" has no port`)
  return [node, url]
}

/** Whether it is a peer listener URL: `ws://HOST:PORT` or `wss://HOST:PORT`. */
export function isPeerUrl(url: string): boolean {
  return isSocketUrl(url) && new URL(url).port !== ''
}

function secretOf({ clusterSecret, clusterSecretFile }: Settings): Secret {
  if (clusterSecretFile !== '') {
    if (clusterSecret === '') return readSecretFile('clusterSecretFile', clusterSecretFile)
    throw invalid(
      'clusterSecret',
      'both clusterSecret and clusterSecretFile are set',
      'remove one, preferably clusterSecret',
    )
  }
  if (clusterSecret === '')
    throw invalid(
      'clusterSecretFile',
      `a cluster needs a secret of at least ${secretBytesMin} bytes that all nodes share`,
      'set --cluster-secret-file FILE; create one with `(umask 077; head -c 32 /dev/urandom | base64 > FILE)` ' +
        'and copy it to all nodes',
    )
  const bytes = Buffer.byteLength(clusterSecret)
  if (bytes < secretBytesMin)
    throw invalid(
      'clusterSecret',
      `the cluster secret has ${bytes} bytes, it needs at least ${secretBytesMin} (secretBytesMin)`,
      'use a longer one on all nodes, preferably in --cluster-secret-file',
    )
  return { text: clusterSecret, warnings: [] }
}

interface Secret {
  readonly text: string
  readonly warnings: readonly string[]
}

function otherSecretOf({ otherClusterSecretFile: file }: Settings): Secret | undefined {
  return file === '' ? undefined : readSecretFile('otherClusterSecretFile', file)
}

function readSecretFile(setting: string, file: string): Secret {
  const remedy =
    `create one with \`(umask 077; head -c 32 /dev/urandom | base64 > ${file})\`, ` +
    `and copy the same file to all nodes`
  let read: ReturnType<typeof readOwnedFile>
  try {
    read = readOwnedFile(file)
  } catch (cause) {
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ENOENT'
    const message = isMissing
      ? `${setting}: there is no file ${file}`
      : `${setting}: cannot read ${file}: ${(cause as Error).message}`
    throw invalid(
      setting,
      message,
      isMissing ? remedy : `make ${file} readable by the user that runs the node`,
    )
  }
  const { foreign, mode } = read
  const text = read.text.trim()
  if (foreign !== undefined) throw invalid(setting, `${setting}: ${foreign.message}`, foreign.hint)
  const bytes = Buffer.byteLength(text)
  if (bytes < secretBytesMin)
    throw invalid(
      setting,
      bytes === 0
        ? `${setting}: ${file} is empty, the secret needs at least ${secretBytesMin} bytes (secretBytesMin)`
        : `${setting}: ${file} has ${bytes} bytes, the secret needs at least ${secretBytesMin} (secretBytesMin)`,
      remedy,
    )
  const isExposed = (mode & 0o077 & ~0o040) !== 0
  return {
    text,
    warnings: isExposed
      ? [
          `${file} has mode ${mode.toString(8)}: other users of this machine can read or change the cluster secret; ` +
            `run chmod 600 ${file}`,
        ]
      : [],
  }
}

function rolesOf(settings: Settings): ReadonlySet<Role> {
  const found = settings.roles.map(name => {
    const role = roles.find(known => known === name)
    if (role === undefined) throw invalid('roles', `${name} is not a role: use ${roles.join(', ')}`)
    return role
  })
  if (found.length === 0) throw invalid('roles', `a node needs a role: ${roles.join(', ')}`)
  return new Set(found)
}

function parseTopology(node: NodeId, { rack, label }: Settings): NodeTopology {
  const labels = [...new Set(label)].sort()
  const check = (key: SettingName, name: string): void => {
    if (topologyNamePattern.test(name)) return
    throw invalid(key, `${JSON.stringify(name)} is not a valid ${key}`, topologyNameRule)
  }
  if (rack !== '') check('rack', rack)
  for (const name of labels) check('label', name)
  if (labels.length > labelsMax) {
    const message = `node ${node} has ${labels.length} labels, the limit is ${labelsMax}`
    throw invalid('label', message, 'remove the labels that no spec uses')
  }
  return pickTopology({ node, rack, labels })
}

function invalid(key: string, message: string, hint = `correct ${key}`): LogloomError {
  return new LogloomError('INVALID_CONFIG', message, { key }, { hint })
}
