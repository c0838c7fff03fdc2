// How the Kafka-compatible services behave, as far as their source code, their documentation and reports of their users
// show. docs/reference/import.md lists these sources. The version tables have only the APIs that an import requests.
//
// No source shows which settings MSK Serverless and Event Hubs report, nor all their versions of DescribeConfigs and
// SaslAuthenticate. Those are assumptions, as are the closed connections and Confluent Cloud's throttled fetches.

import type { Behavior } from './service-proxy.ts'

export interface Service {
  readonly name: string
  readonly behavior: Behavior
  /** Topics that the service writes itself. */
  readonly ownTopics: readonly string[]
  /** The options of the address. */
  readonly query: string
  readonly authFile?: string
  readonly needsCertificate?: boolean
  /** Patterns for the settings of the copy of a compacted topic that has Kafka's defaults. */
  readonly compacted: Readonly<Record<string, string>>
  /** What the dry run must say. */
  readonly notes: readonly RegExp[]
}

const keys = {
  Fetch: 1,
  ListOffsets: 2,
  Metadata: 3,
  OffsetFetch: 9,
  FindCoordinator: 10,
  DescribeGroups: 15,
  ListGroups: 16,
  SaslHandshake: 17,
  ApiVersions: 18,
  OffsetForLeaderEpoch: 23,
  DescribeAcls: 29,
  DescribeConfigs: 32,
  DescribeLogDirs: 35,
  SaslAuthenticate: 36,
  DescribeClientQuotas: 48,
  DescribeUserScramCredentials: 50,
} as const

/** `text` has entries such as `Fetch 4-11`. */
function parseVersions(text: string): NonNullable<Behavior['versions']> {
  return Object.fromEntries(
    [...text.matchAll(/(\w+) (\d+)-(\d+)/g)].map(([, name, min, max]) => [
      keys[name as keyof typeof keys],
      [Number(min), Number(max)] as const,
    ]),
  )
}

const only =
  (pattern: RegExp, added = {}): NonNullable<Behavior['editSettings']> =>
  settings => ({
    ...Object.fromEntries(Object.entries(settings).filter(([name]) => pattern.test(name))),
    ...added,
  })

const plain = (user: string, password: string) => ({
  PLAIN: (message: string) => message === `\0${user}\0${password}`,
})

export const awsEnvironment = {
  AWS_ACCESS_KEY_ID: 'AKIDEXAMPLE',
  AWS_SECRET_ACCESS_KEY: 'example-secret',
  AWS_REGION: 'eu-west-1',
  AWS_EC2_METADATA_DISABLED: 'true',
}

/** The unit tests check the signature. */
function isMskToken(message: string): boolean {
  const token = message.split('\x01')[1]?.replace('auth=Bearer ', '') ?? ''
  return /^https:\/\/kafka\.eu-west-1\.amazonaws\.com\/.*Credential=AKIDEXAMPLE/.test(
    Buffer.from(token, 'base64url').toString(),
  )
}

/** A pattern for Java's largest long, and for the largest safe integer. */
const forever = '9\\d{15,18}'
const connectionString =
  'Endpoint=sb://shop.servicebus.windows.net/;SharedAccessKeyName=reader;SharedAccessKey=a+b/c='
const redpandaKeys =
  /^(cleanup\.policy|retention\.|max\.message\.bytes|message\.timestamp\.type|segment\.(bytes|ms))/
const redpandaSettings = {
  'compression.type': 'none',
  'redpanda.remote.write': 'false',
  'retention.local.target.ms': '1',
}
const redpandaVersions = `Fetch 4-11, ListOffsets 0-4, OffsetFetch 1-7, FindCoordinator 0-3, DescribeGroups 0-5,
  ApiVersions 0-3, OffsetForLeaderEpoch 0-4, DescribeAcls 0-2, DescribeConfigs 0-4, DescribeLogDirs 0-2`
const eventHubsVersions = `Fetch 4-6, ListOffsets 0-2, Metadata 0-5, OffsetFetch 0-3, FindCoordinator 0-1,
  DescribeGroups 0-1, ListGroups 0-1, SaslHandshake 0-1, ApiVersions 0-1, OffsetForLeaderEpoch 0-0, SaslAuthenticate 0-0`
const eventHubs = {
  clusterId: 'shop.servicebus.windows.net',
  throttles: true,
  listsOnlyActiveGroups: true,
}

export const services: readonly Service[] = [
  {
    name: 'redpanda-23.3',
    behavior: {
      versions: parseVersions(`${redpandaVersions}, Metadata 0-7, ListGroups 0-3`),
      editSettings: only(redpandaKeys, redpandaSettings),
    },
    ownTopics: ['_redpanda.audit_log'],
    query: '',
    compacted: { 'cleanup.policy': 'compact', 'delete.retention.ms': forever },
    notes: [/the copy gets delete\.retention\.ms=9223372036854775807/, /compression\.type=none of/],
  },
  {
    name: 'redpanda-24.3',
    behavior: {
      versions: parseVersions(`${redpandaVersions}, Metadata 0-8, ListGroups 0-4`),
      editSettings: only(redpandaKeys, {
        ...redpandaSettings,
        'delete.retention.ms': '-1',
        'segment.ms': '-1',
      }),
    },
    ownTopics: ['__redpanda.connectors_logs', '_redpanda.transform_logs'],
    query: '',
    compacted: { 'cleanup.policy': 'compact', 'delete.retention.ms': forever },
    notes: [
      /retention\.local\.target\.ms=1 of/,
      /SCRAM users, if there are any \(this service does not list them\)/,
    ],
  },
  {
    name: 'msk-provisioned',
    behavior: {},
    ownTopics: ['__amazon_msk_canary', '__amazon_msk_canary_state'],
    query: '?tls=true',
    needsCertificate: true,
    compacted: { 'cleanup.policy': 'compact', 'delete.retention.ms': '86400000' },
    notes: [/which is 30 d in Kafka: here, a group that stays empty for 7 d loses them/],
  },
  {
    name: 'msk-serverless',
    behavior: {
      versions:
        parseVersions(`Fetch 10-12, ListOffsets 5-6, Metadata 7-11, OffsetFetch 5-7, FindCoordinator 2-3,
        DescribeGroups 2-5, ListGroups 2-4, SaslHandshake 1-1, ApiVersions 2-3, OffsetForLeaderEpoch 2-4,
        DescribeConfigs 1-4, SaslAuthenticate 1-2`),
      logins: { OAUTHBEARER: isMskToken, AWS_MSK_IAM: () => false },
      editSettings: only(
        /^(cleanup\.policy|retention\.|max\.message\.bytes|message\.timestamp\.type)/,
      ),
    },
    ownTopics: [],
    query: '?tls=true&sasl=aws-msk-iam',
    compacted: { 'cleanup.policy': 'compact', 'delete.retention.ms': forever },
    notes: [/ACLs, if there are any \(this service does not list them\)/],
  },
  {
    name: 'confluent-cloud',
    behavior: {
      logins: plain('KEY', 'se:cret'),
      ignores: [keys.DescribeLogDirs],
      closesAt: [keys.DescribeUserScramCredentials],
      editSettings: only(/./, {
        'confluent.value.schema.validation': 'true',
        'confluent.placement.constraints': null,
      }),
      throttles: true,
    },
    ownTopics: ['_confluent-command'],
    query: '?tls=true&sasl=plain',
    authFile: 'KEY:se:cret',
    compacted: { 'cleanup.policy': 'compact', 'delete.retention.ms': '86400000' },
    notes: [/confluent\.value\.schema\.validation=true of/, /the sizes are unknown/],
  },
  {
    name: 'event-hubs-2019',
    behavior: {
      ...eventHubs,
      versions: parseVersions(eventHubsVersions),
      logins: plain('$ConnectionString', connectionString),
    },
    ownTopics: [],
    query: '?tls=true&sasl=plain',
    authFile: `$ConnectionString:${connectionString}`,
    compacted: { 'cleanup.policy': 'delete', 'retention.ms': '-1', 'retention.bytes': '-1' },
    notes: [
      /the copy gets cleanup\.policy=delete, retention\.ms=-1/,
      /Event Hubs may not list a group/,
    ],
  },
  {
    name: 'event-hubs',
    behavior: {
      ...eventHubs,
      versions: parseVersions(
        `${eventHubsVersions}, ListOffsets 0-8, Metadata 0-9, OffsetFetch 0-8, DescribeConfigs 0-2`,
      ),
      logins: { OAUTHBEARER: message => message === 'n,,\x01auth=Bearer a.b-c\x01\x01' },
      editSettings: only(/^(cleanup\.policy|retention\.ms)$/),
    },
    ownTopics: [],
    query: '?tls=true&sasl=oauthbearer',
    authFile: 'a.b-c\n',
    compacted: {
      'cleanup.policy': 'compact',
      'delete.retention.ms': forever,
      'retention.bytes': '-1',
    },
    notes: [/the copy gets retention\.bytes=-1/],
  },
  {
    name: 'closes-connections',
    behavior: {
      closesAt: [keys.DescribeConfigs, keys.ListGroups, keys.DescribeAcls, keys.DescribeLogDirs],
    },
    ownTopics: [],
    query: '',
    compacted: { 'cleanup.policy': 'delete', 'retention.ms': '-1' },
    notes: [/this service does not list groups: name all groups with --group/],
  },
]
