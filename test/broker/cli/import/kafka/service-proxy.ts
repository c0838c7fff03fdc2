// A proxy that makes one Kafka node behave like another service. It terminates TLS and SASL, advertises the service's
// API versions, closes the connection at any other request, and edits responses.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { createServer as createTlsServer, type TlsOptions } from 'node:tls'
import { onTestFinished } from 'vitest'
import type { KafkaSetting } from '../../../../../broker/cli/import/topic-settings.ts'
import { openFrames } from '../../../../../loglets/ports/node-frames.ts'
import {
  type Api,
  type RequestHeader,
  readHeader,
  readRequest,
  readResponse,
  writeRequest,
  writeResponse,
} from '../../../../../wire/kafka/codec/api.ts'
import {
  apiVersions,
  findCoordinator,
  metadata,
} from '../../../../../wire/kafka/messages/cluster.ts'
import {
  configSources,
  describeConfigs,
  resourceTypes,
} from '../../../../../wire/kafka/messages/configs.ts'
import { describeGroups, listGroups } from '../../../../../wire/kafka/messages/groups.ts'
import { fetch } from '../../../../../wire/kafka/messages/records.ts'
import { saslAuthenticate, saslHandshake } from '../../../../../wire/kafka/messages/security.ts'

type Values = Readonly<Record<string, string | null>>

export interface Behavior {
  /** The lowest and highest version, by API key. Default: Kafka's. */
  readonly versions?: Readonly<Record<number, readonly [number, number]>>
  /** The keys of APIs that it advertises, but at which it closes the connection. */
  readonly closesAt?: readonly number[]
  /** The keys of APIs that get no response. */
  readonly ignores?: readonly number[]
  readonly clusterId?: string
  /** The first message of each mechanism that it accepts. */
  readonly logins?: Readonly<Record<string, (message: string) => boolean>>
  /** Replaces the settings of a topic. Those that it adds or changes are the topic's own. */
  readonly editSettings?: (settings: Values) => Values
  /** Every other fetch is throttled, and has no records. */
  readonly throttles?: boolean
  readonly listsOnlyActiveGroups?: boolean
}

export interface ProxyOptions {
  /** `HOST:PORT` of a plaintext listener. */
  readonly target: string
  readonly behavior: Behavior
  /** Which of the target's topics and groups it lists. */
  readonly isVisible: (name: string) => boolean
  readonly tls?: TlsOptions | undefined
}

/** A frame with its length, or the end of the connection. */
type Reply = readonly Uint8Array[] | 'close'

const [unsupportedMechanism, unsupportedVersion, authenticationFailed] = [33, 35, 58]

/** It stops when the test ends. @returns its `HOST:PORT` */
export async function startServiceProxy(options: ProxyOptions): Promise<string> {
  const sockets = new Set<Socket>()
  const accept = (socket: Socket): void => {
    sockets.add(socket)
    void new ProxySession(socket, options).serve()
  }
  const server = options.tls ? createTlsServer(options.tls, accept) : createServer(accept)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

class ProxySession {
  private readonly socket: Socket
  private readonly options: ProxyOptions
  private readonly upstream
  private onResponse = (_frame: Buffer): void => {}
  private mechanism = ''
  private isAuthenticated: boolean
  private fetches = 0

  constructor(socket: Socket, options: ProxyOptions) {
    this.socket = socket
    this.options = options
    this.isAuthenticated = options.behavior.logins === undefined
    this.upstream = openFrames(options.target, undefined, {
      opened: () => {},
      received: frame => this.onResponse(frame),
      ended: () => socket.destroy(),
    })
    socket.on('close', () => this.upstream.end('closed'))
  }

  /** One request at a time, like Kafka. */
  async serve(): Promise<void> {
    let rest = Buffer.alloc(0)
    try {
      for await (const chunk of this.socket) {
        rest = Buffer.concat([rest, chunk as Buffer])
        while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
          const frame = rest.subarray(0, 4 + rest.readInt32BE())
          rest = rest.subarray(frame.length)
          const reply = await this.handle(frame)
          if (reply === 'close') return
          this.socket.write(Buffer.concat(reply))
        }
      }
    } catch (error) {
      if (!/^(ECONNRESET|EPIPE|ERR_STREAM_PREMATURE_CLOSE)$/.test((error as { code: string }).code))
        throw error
    }
  }

  private async handle(frame: Buffer): Promise<Reply> {
    const { versions, closesAt, ignores } = this.options.behavior
    const request = frame.subarray(4)
    const header = readHeader(request)
    const { key, version } = header
    const [min, max] = versions === undefined ? [0, Infinity] : (versions[key] ?? [0, -1])
    if (key === apiVersions.key && version < min) {
      const apiKeys = [{ apiKey: key, minVersion: min, maxVersion: max }]
      return writeResponse(apiVersions, header, { errorCode: unsupportedVersion, apiKeys })
    }
    if (version < min || version > max || closesAt?.includes(key)) return 'close'
    if (key === saslHandshake.key || key === saslAuthenticate.key)
      return this.logIn(header, request)
    if (key !== apiVersions.key && !this.isAuthenticated) return 'close'
    if (ignores?.includes(key)) return new Promise(() => {})
    return this.edit(header, await this.forward(frame))
  }

  private forward(frame: Uint8Array): Promise<Buffer> {
    this.upstream.send(frame)
    return new Promise(resolve => (this.onResponse = resolve))
  }

  private logIn(header: RequestHeader, request: Uint8Array): Reply {
    const { logins = {} } = this.options.behavior
    if (header.key === saslHandshake.key) {
      this.mechanism = readRequest(saslHandshake, header, request).mechanism
      const errorCode = this.mechanism in logins ? 0 : unsupportedMechanism
      return writeResponse(saslHandshake, header, { errorCode, mechanisms: Object.keys(logins) })
    }
    const message = Buffer.from(readRequest(saslAuthenticate, header, request).authBytes).toString()
    this.isAuthenticated = logins[this.mechanism]?.(message) ?? false
    const error = this.isAuthenticated
      ? { errorCode: 0 }
      : { errorCode: authenticationFailed, errorMessage: 'Access denied' }
    return writeResponse(saslAuthenticate, header, error)
  }

  private async edit(header: RequestHeader, frame: Buffer): Promise<Reply> {
    const { behavior, isVisible } = this.options
    const address = { host: '127.0.0.1', port: this.socket.localPort as number }
    const rewrite = <Read, Written>(
      api: Api<unknown, Written, never, Read>,
      change: (body: Read) => Written,
    ) => writeResponse(api, header, change(readResponse(api, header.version, frame)))
    switch (header.key) {
      case apiVersions.key:
        return rewrite(apiVersions, ({ apiKeys }) => ({
          errorCode: 0,
          apiKeys: behavior.versions
            ? Object.entries(behavior.versions).map(([key, [minVersion, maxVersion]]) => {
                return { apiKey: Number(key), minVersion, maxVersion }
              })
            : apiKeys,
        }))
      case metadata.key:
        return rewrite(metadata, body => ({
          ...body,
          clusterId: behavior.clusterId ?? body.clusterId,
          brokers: body.brokers.map(each => ({ ...each, ...address })),
          topics: body.topics.filter(({ name }) => isVisible(name ?? '')),
        }))
      case findCoordinator.key:
        return rewrite(findCoordinator, body => ({ ...body, ...address }))
      case listGroups.key: {
        const body = readResponse(listGroups, header.version, frame)
        const groups: (typeof body.groups)[number][] = []
        for (const each of body.groups)
          if (
            isVisible(each.groupId) &&
            (!behavior.listsOnlyActiveGroups || (await this.hasMembers(each.groupId)))
          )
            groups.push(each)
        return writeResponse(listGroups, header, { ...body, groups })
      }
      case describeConfigs.key:
        return rewrite(describeConfigs, ({ resources }) => ({
          resources: resources.map(each =>
            each.resourceType === resourceTypes.topic
              ? { ...each, configs: this.editSettings(each.configs) }
              : each,
          ),
        }))
      default:
        if (header.key === fetch.key && behavior.throttles && this.fetches++ % 2 === 0)
          return rewrite(fetch, ({ topics }) => ({
            throttleTimeMs: 20,
            topics: topics.map(topic => ({
              ...topic,
              partitions: topic.partitions.map(each => ({ ...each, records: [] })),
            })),
          }))
        return [Buffer.from(Uint32Array.of(frame.length).buffer).swap32(), frame]
    }
  }

  private async hasMembers(group: string): Promise<boolean> {
    const header = { version: 0, correlationId: 0, clientId: 'proxy' }
    const frame = await this.forward(
      Buffer.concat(writeRequest(describeGroups, header, { groupIds: [group] })),
    )
    return readResponse(describeGroups, 0, frame).groups.some(({ members }) => members.length > 0)
  }

  private editSettings(configs: readonly KafkaSetting[]) {
    const original = Object.fromEntries(configs.map(({ name, value }) => [name, value]))
    return Object.entries(this.options.behavior.editSettings?.(original) ?? original).map(
      ([name, value]) => {
        const source = configs.find(each => each.name === name && each.value === value)?.source
        return { name, value, readOnly: false, source: source ?? configSources.topic }
      },
    )
  }
}
