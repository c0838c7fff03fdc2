// Where the store id of a log server that is down comes from.

import { expect, it } from 'vitest'
import { identifyServers } from '../../../broker/cluster/absent-servers.ts'
import { lsn } from '../../../loglets/contract.ts'

it.each([
  ['its last description', { store: 'seen' }, ['n3@voter'], ['n3@placed'], 'seen'],
  ['its vote after a restart of the caller', undefined, ['n3@voter'], ['n3@placed'], 'voter'],
  ['its latest placement without a vote', undefined, ['n3'], ['n3@a', 'n3@b', 'n2@c'], 'b'],
  ['nothing if it has dropped the role', {}, ['n3@voter'], ['n3@placed'], undefined],
  ['nothing if it may run only a broker', undefined, ['n3@voter'], ['n2@c'], undefined],
])('identifies a server by %s', (_, seen, voters, placed, store) => {
  const segments = placed.map((server, index) => ({
    index,
    id: `${index}-a`,
    start: lsn(index),
    spec: 'native',
    placement: [`n1@i;${server}`],
  }))
  const [found] = identifyServers(['n3'], { lastSeen: () => seen, segments, voters })
  expect(found?.store).toBe(store)
})
