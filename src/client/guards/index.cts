// `lockmgr/guards`: fenced writes for Redis and S3, and the migration for PostgreSQL. A holder that was paused may not
// know yet that it has lost its lock. Only the store can reject its write, by comparing fencing tokens.

export type { FencedBy } from "./fence.cts";
export { postgresFenceSql, postgresFenceTable } from "./postgres.cts";
export { type FencedCommandsOptions, fencedRedisCommands, type RedisClient, type RedisCommand } from "./redis.cts";
export {
  checkS3Conditions,
  type FencedS3Options,
  fencedS3Update,
  readFencedS3,
  type S3Object,
  type S3Place,
  type S3Store,
  type S3Write,
} from "./s3.cts";
