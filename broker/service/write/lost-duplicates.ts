// The state can outlive a part of the log, for example after a forced node removal, and then still remembers the writes
// in it. A retry is therefore acknowledged as a duplicate only if the log has not lost the original's records.

import type { ProposalResult } from '../../core/engine/proposal.ts'
import { appliedButLost } from '../../core/state/producers/recovery.ts'
import type { ApplicationContext } from '../application-context.ts'

/** Returns the decision of a duplicate, or a rejection if one of its batches is lost. Never rejects. */
export async function confirmDuplicate(
  broker: ApplicationContext['broker'],
  decision: ProposalResult & { readonly ok: true },
): Promise<ProposalResult> {
  const lost = await Promise.all((decision.offsets ?? []).map(batch => broker.isLost(batch)))
  return lost.includes(true) ? appliedButLost() : decision
}
