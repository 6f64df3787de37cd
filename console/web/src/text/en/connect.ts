export default {
  title: 'Connect',
  why: 'An S3 client needs the endpoint, an access key and path-style addressing.',
  keys: 'Replace ACCESS_KEY and SECRET_KEY with your access key. When you create a key, the console shows these settings with the key filled in.',
  endpoint: 'S3 endpoint',
  copyEndpoint: 'Copy endpoint',
  portUnknown: 'The console cannot find the S3 port, probably because a container maps it to another number. Replace S3_PORT with that number.',
  clients: 'Clients',
  copy: (client: string) => `Copy settings for ${client}`,
}
