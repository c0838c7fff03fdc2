// The schema registry: Confluent's API over the rows of one table (docs/develop/registry.md). It has no state machine.

import type { Application } from '../../gateway/application.ts'
import type { ServiceContext } from '../../service/context.ts'
import { Catalog } from './catalog.ts'
import { registryRoutes, registrySchemas } from './http/routes.ts'
import { RegistryLookup } from './lookup.ts'
import { registryOperations } from './operations.ts'
import { registryRules, validationSettings } from './validation.ts'
import { Writer } from './writer.ts'

export const registry: Application<ServiceContext> = {
  start(context) {
    const catalog = new Catalog(context.broker)
    const operations = registryOperations({
      context,
      catalog,
      writer: new Writer(context, catalog),
    })
    return {
      operations,
      routes: registryRoutes(operations),
      schemas: registrySchemas,
      schemaLookup: new RegistryLookup(catalog, context.broker.caches),
      topicSettings: validationSettings,
      rules: registryRules(context, catalog),
    }
  },
}
