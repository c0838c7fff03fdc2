// The console sessions of the last release's manual run with this build, after the upgrade steps.
//
// Areas: client, wire, broker
// CI: gate, timing

import { expect, it } from 'vitest'
import { hasSessions, testSessions } from '../../../docs/sessions.ts'
import { changedPages, releasePages } from './release-pages.ts'

testSessions(changedPages())

it("finds the release's sessions", () => {
  expect(
    releasePages()
      .filter(hasSessions)
      .map(({ name }) => name),
  ).toContain('docs/start/first-app.md')
})
