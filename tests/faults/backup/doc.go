// Package backup tests the procedure in docs/operating/backup.md: it copies the data directory of a broker under
// load with plain cp, and starts a broker on the copy.
package backup
