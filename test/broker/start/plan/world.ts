// Makes the directories and buckets of oracle.ts by running brokers, and restores any pair of them.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { freePort } from '../../../harness/free-port.ts'
import {
  clusterSecret,
  type StorageBrokers,
  send,
  storageBrokers,
} from '../../../support/broker/cluster/storage-brokers.ts'
import { untilMirrored } from '../../../support/broker/start/mirrored.ts'
import { errorResponse } from '../../../support/loglets/s3/fake-s3.ts'
import { type DirectoryImage, restoreImage, saveImage } from './images.ts'
import { type BucketName, type DirectoryName, extraFlags, type Row } from './oracle.ts'

export type Objects = ReadonlyMap<string, Buffer>

export class World {
  readonly brokers: StorageBrokers
  readonly data: string
  private readonly writer: typeof startBroker
  private readonly peerPort: number
  private readonly directories = new Map<DirectoryName, DirectoryImage>()
  private readonly buckets = new Map<BucketName, Objects>()

  private constructor(brokers: StorageBrokers, writer: typeof startBroker, peerPort: number) {
    this.brokers = brokers
    this.data = join(brokers.root, 'data')
    this.writer = writer
    this.peerPort = peerPort
  }

  /** `writer` is the release that writes the directories and buckets. They are removed when the test ends. */
  static async create(writer = startBroker): Promise<World> {
    const world = new World(await storageBrokers(), writer, await freePort())
    await world.makeLocalLogs()
    await world.makeBucketLogs()
    await world.makeDisaster()
    return world
  }

  optionsOf({ mode, extra }: Pick<Row, 'mode' | 'extra'>): StartBrokerOptions {
    const spec = this.brokers.spec()
    const modes = {
      plain: {},
      node: { node: 'n1', peers: [`n1=ws://127.0.0.1:${this.peerPort}`], clusterSecret },
      storage: { storage: spec },
      promote: { storage: spec, promote: true },
      readOnly: { storage: spec, readOnly: true },
      fromStorage: { fromStorage: spec },
      fromMirror: { fromStorage: spec, promote: true },
    }
    return { data: this.data, port: 0, ...modes[mode], ...extraFlags[extra] }
  }

  restore({ directory, bucket }: Pick<Row, 'directory' | 'bucket'>): void {
    this.load(this.directories.get(directory) ?? new Map(), this.buckets.get(bucket) ?? new Map())
    if (bucket === 'denied') this.brokers.s3.before = () => errorResponse(403, 'AccessDenied')
  }

  load(image: DirectoryImage, objects: Objects): void {
    const { s3 } = this.brokers
    restoreImage(this.data, image)
    s3.objects.clear()
    for (const [key, value] of objects) s3.objects.set(key, value)
    s3.before = () => undefined
    s3.requests.length = 0
  }

  private async makeLocalLogs(): Promise<void> {
    await this.run('plain', 'absent', 'empty')
    this.save('unused')
    await this.run('plain', 'absent', 'empty', broker => send(broker, 'a'))
    this.save('standalone')
    rmSync(join(this.data, 'metastore'), { recursive: true })
    this.save('noChain')
    this.restore({ directory: 'standalone', bucket: 'empty' })
    writeFileSync(join(this.data, 'VERSION'), '9999\n')
    this.save('newer')
    await this.run('node', 'absent', 'empty', broker => send(broker, 'n'))
    this.save('node')
  }

  private async makeBucketLogs(): Promise<void> {
    await this.run('storage', 'absent', 'empty', async running => {
      await send(running, 'b')
      // Without a checkpoint, a missing block near the tail looks like a crash.
      await running.broker.storeCheckpoint()
    })
    this.save('cache', 'log')
    this.saveKeys('noMetastore', key => key !== 'log/metastore')
    const firstBlock = [...this.brokers.s3.objects.keys()].find(key =>
      /^log\/000000-.*\/b\//.test(key),
    )
    this.saveKeys('incomplete', key => key !== firstBlock)
    await this.run('readOnly', 'absent', 'log')
    this.save('drill')
    this.restore({ directory: 'absent', bucket: 'empty' })
    const { s3, spec } = this.brokers
    const original = await this.writer({ data: this.data, port: 0, storage: spec('original') })
    await send(original, 'c')
    await original.close()
    this.buckets.set(
      'copy',
      new Map([...s3.objects].map(([key, value]) => [key.replace('original', 'log'), value])),
    )
  }

  private async makeDisaster(): Promise<void> {
    const mirror = async (running: RunningBroker): Promise<void> => {
      await running.broker.changeMirror({ action: 'start', spec: this.brokers.spec() })
      await untilMirrored(running)
    }
    await this.run('plain', 'absent', 'empty', broker =>
      send(broker, 'p').then(() => mirror(broker)),
    )
    this.save('primary', 'mirror')
    await this.run('promote', 'absent', 'mirror', broker => send(broker, 'q'))
    this.save('promotedCache', 'promoted')
    await this.run('fromStorage', 'absent', 'promoted', async running => {
      const { broker, loglet } = running
      await send(running, 'r')
      for (const { index } of broker.describeLog().segments.slice(0, -1)) {
        await broker.moveSegment(index, loglet)
      }
    })
    this.save('failedBack', 'left')
    this.saveKeys('retired', key => key === 'log/metastore')
    await this.run('plain', 'failedBack', 'empty', mirror)
    this.save('remirrored', 'reused')
  }

  private async run(
    mode: Row['mode'],
    directory: DirectoryName,
    bucket: BucketName,
    work?: (broker: RunningBroker) => Promise<unknown>,
  ): Promise<void> {
    this.restore({ directory, bucket })
    const broker = await this.writer(this.optionsOf({ mode, extra: 'none' }))
    try {
      await work?.(broker)
    } finally {
      await broker.close()
    }
  }

  private save(directory: DirectoryName, bucket?: BucketName): void {
    this.directories.set(directory, saveImage(this.data))
    if (bucket !== undefined) this.saveKeys(bucket, () => true)
  }

  private saveKeys(bucket: BucketName, isKept: (key: string) => boolean): void {
    this.buckets.set(bucket, new Map([...this.brokers.s3.objects].filter(([key]) => isKept(key))))
  }
}
