// The conformance suite for the Loglet contract (architecture.md 4.1). Each rule is a test that every loglet must pass.
//
// Third parties can use it too: pass a test runner's `describe` and `it`, and a function that creates loglets. The
// suite needs no timers and asserts with node:assert. Modeled on abstract-level's exported test suite.

import { appendRules } from './appends.ts'
import { headRules } from './heads.ts'
import { lifetimeRules } from './lifetime.ts'
import { readRules } from './reads.ts'
import { sealRules } from './seals.ts'
import { type ConformanceApi, type LogletFixture, ruleFor, writerRuleFor } from './suite.ts'
import { tailRules } from './tails.ts'
import { trimRules } from './trims.ts'
import { writerRules } from './writers.ts'

export type { ConformanceApi, LogletFixture, LogletWorkshop } from './suite.ts'

export interface ConformanceOptions {
  /** The store allows only one open handle, like a local file, so the rules for several writers do not apply. */
  readonly singleWriter?: boolean
}

/** Registers the suite under `name`. `fixture` is called once per test. */
export function runLogletConformance(
  name: string,
  fixture: LogletFixture,
  api: ConformanceApi,
  { singleWriter = false }: ConformanceOptions = {},
): void {
  api.describe(`${name} conforms to the Loglet contract`, () => {
    for (const rules of [
      appendRules,
      tailRules,
      readRules,
      headRules,
      sealRules,
      trimRules,
      lifetimeRules,
    ])
      rules(ruleFor(api, fixture))
    if (!singleWriter)
      api.describe('with several writers', () => writerRules(writerRuleFor(api, fixture)))
  })
}
