// Package s3server pins the version of the S3 server that the tests use. It is a module of its own,
// so that the server's dependencies stay out of the product. The test runner builds it into bin/.
package s3server
