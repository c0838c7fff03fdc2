// Keeps the AWS SDK from asking the machine's metadata service for credentials, in this process and in its children.
// The S3 test servers import this, which covers test programs that run without vitest.

process.env.AWS_EC2_METADATA_DISABLED = 'true'
