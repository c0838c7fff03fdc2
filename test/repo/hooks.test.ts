// Quick tests share processes, so a helper module is loaded once. A hook that it registered on import would apply to
// one test file only, and the other files would miss its cleanup.

import { expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

it('only tests register hooks when they are loaded', () => {
  const others = sourceFiles('test').filter(file => !/\.test\.ts$|\bsupport\/setup\.ts$/.test(file))
  expect(others.length).toBeGreaterThan(100)
  const hook = /^(?:before|after)(?:Each|All)\(/m
  expect(others.filter(file => hook.test(codeOf(file)))).toEqual([])
})
