// Findings that take a scan of the state. A health check must be quick however large that is. So each one continues the
// scan by a bounded number of steps, and reports what the latest complete scan has found.

import type { Finding } from '../host/health.ts'
import type { Steps } from '../state/steps.ts'

const stepsPerCheck = 5000

export class ScannedFindings {
  private scan: Steps<readonly Finding[]> | undefined
  private found: readonly Finding[] = []

  findings(startScan: () => Steps<readonly Finding[]>): readonly Finding[] {
    this.scan ??= startScan()
    for (let steps = 0; steps < stepsPerCheck; steps++) {
      const step = this.scan.next()
      if (step.done !== true) continue
      this.found = step.value
      this.scan = undefined
      break
    }
    return this.found
  }
}
