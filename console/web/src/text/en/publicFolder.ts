export default {
  action: 'Make a folder public',
  title: (bucket: string) => `Make a folder of ${bucket} public`,
  why: 'Anyone who knows an object’s URL can then download it, including objects that you add to the folder later. This does not let the public list the folder. To end all public access, turn on Block Public Access in the bucket’s settings.',
  folder: 'Folder',
  example: 'For example, downloads or site/images',
  liftsBlocks: 'This turns off the two Block Public Access settings for bucket policies. The settings for ACLs do not change.',
  unblocked: 'These existing statements will also take effect',
  acceptUnblocked: 'Allow this access too',
  denies: 'The policy’s Deny statements still apply.',
  confirm: 'Make public',
  done: (path: string) => `Allowed public downloads from ${path}`,
  blocked: 'No folder can be made public',
  accountBlocks: 'The account’s Block Public Access settings block public bucket policies. Change them with `aws s3control put-public-access-block`.',
  closed: 'This bucket is closed to everyone except the root user. Open it first.',
  leftUnblocked: (reason: string) =>
    `Saving the policy failed: ${reason}. Block Public Access may still be off for bucket policies. Check the bucket’s settings.`,
}
