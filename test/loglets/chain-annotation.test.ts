// Annotations are plain fields of the stored chain, which the log's own transitions keep.

import { expect, it } from 'vitest'
import { decodeChain, encodeChain, extend, firstChain, isListOf } from '../../loglets/chain.ts'
import {
  annotationOf,
  type ChainAnnotation,
  replaceList,
  withAnnotation,
} from '../../loglets/chain-annotation.ts'
import { lsn } from '../../loglets/contract.ts'

const names: ChainAnnotation<readonly string[]> = {
  key: 'names',
  description: 'list of names',
  isValid: list => isListOf(list, name => typeof name === 'string'),
}
const chain = firstChain({ id: 'a', spec: 'file' })

it('is stored as a field of the chain', () => {
  expect(new TextDecoder().decode(encodeChain(withAnnotation(chain, names, ['x'])))).toBe(
    '{"format":1,"version":1,"segments":[{"index":0,"start":0,"id":"a","spec":"file"}],"names":["x"]}',
  )
})

it('survives a reconfiguration by a process that does not declare it', () => {
  const stored = decodeChain(encodeChain(withAnnotation(chain, names, ['x'])))
  const extended = extend(stored, 0, lsn(5), { id: 'b', spec: 'file' })
  expect(annotationOf(decodeChain(encodeChain(extended)), names)).toEqual(['x'])
})

it('is not stored as an empty list', () => {
  expect(replaceList(replaceList(chain, names, ['x']), names, [])).toStrictEqual(chain)
})

it('is rejected if the stored value is invalid', () => {
  const stored = { ...chain, names: [7] }
  expect(() => annotationOf(stored, names)).toThrow('the chain has an invalid list of names')
})
