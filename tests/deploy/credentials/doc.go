// Package credentials follows docs/operating/rotate.md on three nodes under load. It checks that each old
// credential is rejected afterwards, that its open connections end, and that no record is lost.
package credentials
