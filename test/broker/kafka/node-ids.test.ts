// Kafka node ids do not change when other nodes join or leave.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { annotations } from '../../../broker/core/host/chain-annotations.ts'
import { assignNodeIds, withNodeIds } from '../../../broker/kafka/node-ids.ts'
import { decodeChain, encodeChain, firstChain } from '../../../loglets/chain.ts'
import { annotationOf } from '../../../loglets/chain-annotation.ts'

it('an existing cluster keeps the ids of 0.9.1', () => {
  expect([...assignNodeIds(['n1', 'n2']).values()]).toEqual([1, 2])
  expect(assignNodeIds(['ip-10-0-1-23', 'ip-10-0-2-23']).get('ip-10-0-1-23')).toBe(1654548577)
})

it('ids are unique and stable in any sequence of memberships', async () => {
  const membership = fc.shuffledSubarray(['a1', 'a2', 'b1', 'b2', 'b01', 'constructor', 'c3'])
  const property = fc.property(fc.array(membership), memberships => {
    let chain = firstChain({ id: 'a', spec: 'native' })
    const seen = new Map<string, number>()
    for (const nodes of memberships) {
      for (const [node, id] of assignNodeIds(
        nodes,
        annotationOf(chain, annotations.kafkaNodeIds),
      )) {
        expect(id).toBe(seen.get(node) ?? id)
        seen.set(node, id)
      }
      chain = decodeChain(encodeChain(withNodeIds(chain, nodes)))
    }
    expect(new Set(seen.values()).size).toBe(seen.size)
  })
  await fc.assert(property)
})

it('forgets the oldest of many former nodes', () => {
  let chain = firstChain({ id: 'a', spec: 'native' })
  for (let i = 1; i < 200; i++) chain = withNodeIds(chain, ['n0', `pod-${i}`])
  expect(annotationOf(chain, annotations.kafkaNodeIds)).toHaveLength(66)
  expect(annotationOf(chain, annotations.kafkaNodeIds)).toContainEqual(['n0', 0])
})
