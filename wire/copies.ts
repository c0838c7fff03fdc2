export const copyOfConfigKey = 'logloom.copy.of'
