// The intended differences between the last release's programs and this build. Each needs a line in the changelog.

import type { AcceptedDifference } from './results.ts'

export const acceptedDifferences: readonly AcceptedDifference[] = [
  {
    reason: 'The symbol is not exported, and each copy of its declaration is a different type.',
    checks: [['exports: logloom/client Job', 'a symbol was removed']],
  },
]

/** What a reader of the release's manual has to change in one of its pages. */
export interface UpgradeStep {
  readonly page: string
  /** Text of a sample or a session. */
  readonly from: string
  readonly to: string
  /** Words of the changelog's line that names this step. */
  readonly changelog: string
}

export const upgradeSteps: readonly UpgradeStep[] = []
