// Storage backends with faults that a test can inject and clear.

import { faultyEtcd } from './faulty-etcd.ts'
import { faultyKafka } from './faulty-kafka.ts'
import { faultyS3 } from './faulty-s3.ts'
import { faultyZooKeeper } from './faulty-zookeeper.ts'

/** The target of a fault: the log's path on the backend, and a broker that uses it. */
export interface FaultTarget {
  readonly path: string
  readonly url: string
  readonly pid: number
}

export interface BackendFault {
  readonly name: string
  /** How long it lasts. */
  readonly ms: number
  /** The fault blocks all writes, so health must report it. */
  readonly isReported: boolean
  /** The backend fails over, so acks must resume before the fault ends. */
  readonly isTolerated?: boolean
  /** The short run omits it. */
  readonly isLongOnly?: boolean
  begin(victim: FaultTarget): Promise<void> | void
  end(victim: FaultTarget): Promise<void> | void
}

export interface FaultyBackend {
  /** The spec of a log at the path. */
  readonly specOf: (path: string) => string
  /** The broker's environment, with its credentials. */
  readonly env?: Readonly<Record<string, string>>
  /** Three brokers write to it. That is too heavy to run per fault, so its faults share the time of one. */
  readonly isForCluster?: boolean
  readonly faults: readonly BackendFault[]
  close(): Promise<void>
}

export const faultyBackends: Readonly<Record<string, () => Promise<FaultyBackend>>> = {
  zookeeper: faultyZooKeeper,
  etcd: faultyEtcd,
  s3: faultyS3,
  kafka: faultyKafka,
}
