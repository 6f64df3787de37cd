export default {
  title: 'Connect',
  why: 'An S3 client needs the endpoint, an access key and path-style addressing.',
  keys: 'Replace ACCESS_KEY and SECRET_KEY with your access key. ' +
    'To give an application its own key, select “Create access key” in a bucket’s menu. The console then fills in these settings.',
  endpoint: 'S3 endpoint',
  copyEndpoint: 'Copy endpoint',
  region: 'Region',
  copyRegion: 'Copy region',
  portUnknown: 'The console cannot find the S3 port, probably because a container maps it to another number. Replace S3_PORT with that number.',
  clients: 'Clients',
  copy: (client: string) => `Copy settings for ${client}`,
}
