// All events of the recovery test. A feature that loses or replaces entries adds one.

import { losses } from './events/losses.ts'
import { outages } from './events/outages.ts'
import { promotions } from './events/promotions.ts'
import { restores } from './events/restores.ts'
import type { RecoveryEvent } from './types.ts'

export const events: readonly RecoveryEvent[] = [...outages, ...promotions, ...losses, ...restores]
