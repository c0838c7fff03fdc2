// The constants of ZooKeeper's client protocol, as defined by `ZooDefs`, `KeeperException.Code` and `Watcher.Event`.

export const opCodes = {
  create: 1,
  delete: 2,
  exists: 3,
  getData: 4,
  setData: 5,
  getAcl: 6,
  setAcl: 7,
  getChildren: 8,
  sync: 9,
  ping: 11,
  getChildren2: 12,
  check: 13,
  multi: 14,
  create2: 15,
  reconfig: 16,
  checkWatches: 17,
  removeWatches: 18,
  createContainer: 19,
  createTtl: 21,
  multiRead: 22,
  auth: 100,
  setWatches: 101,
  sasl: 102,
  getEphemerals: 103,
  getAllChildrenNumber: 104,
  setWatches2: 105,
  addWatch: 106,
  whoAmI: 107,
  closeSession: -11,
} as const

/** An error response. Not an `Error`, because most are normal results and need no stack trace. */
export class Failure {
  readonly code: number
  readonly name: string
  /** Set for a limit. The protocol has no error messages, so it goes to the broker's log. */
  readonly reason: string | undefined

  constructor(code: number, name: string, reason?: string) {
    this.code = code
    this.name = name
    this.reason = reason
  }

  because(reason: string): Failure {
    return new Failure(this.code, this.name, reason)
  }
}

export const failures = {
  /** For the operations of a `multi` after the one that failed. */
  runtimeInconsistency: new Failure(-2, 'RuntimeInconsistency'),
  marshallingError: new Failure(-5, 'MarshallingError'),
  unimplemented: new Failure(-6, 'Unimplemented'),
  badArguments: new Failure(-8, 'BadArguments'),
  noNode: new Failure(-101, 'NoNode'),
  noAuth: new Failure(-102, 'NoAuth'),
  badVersion: new Failure(-103, 'BadVersion'),
  noChildrenForEphemerals: new Failure(-108, 'NoChildrenForEphemerals'),
  nodeExists: new Failure(-110, 'NodeExists'),
  notEmpty: new Failure(-111, 'NotEmpty'),
  invalidAcl: new Failure(-114, 'InvalidACL'),
  authFailed: new Failure(-115, 'AuthFailed'),
  noWatcher: new Failure(-121, 'NoWatcher'),
  quotaExceeded: new Failure(-125, 'QuotaExceeded'),
} as const

export const eventTypes = { created: 1, deleted: 2, dataChanged: 3, childrenChanged: 4 } as const
export type EventType = (typeof eventTypes)[keyof typeof eventTypes]

export const permissions = { read: 1, write: 2, create: 4, delete: 8, admin: 16, all: 31 } as const
