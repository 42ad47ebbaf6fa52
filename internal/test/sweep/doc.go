// Package sweep tests that a damaged file loses no acknowledged record. It loads a simulated cluster of three nodes,
// lists every file on their disks and in their bucket, and damages one file in each seeded case. Each replica then leads
// in turn, and must serve every acknowledged record and no aborted or deleted one. The damaged node must either heal, or
// name the damage and destroy nothing. In some cases the node starts from a copy of its directory that lacks files, and
// "barnabas log verify" must have reported whatever the node then finds. In others the damage is a page whose
// reads fail, or the file systems lack some capabilities. A partition's whole directory may be swapped for an older one,
// or for another replica's.
//
// "make test" runs a sample, and docs/internals/testing.md#fault-tests has the command for a long run. The test binary has these flags:
//
//	-cases FROM-TO  run these cases, and print a summary by kind of file
//	-files REGEXP   damage only files whose kind matches, such as 'plain-0/N.log'
//	-when REGEXP    run only the cases whose circumstances match, such as 'power cut.*late.*lagging'
//	-jobs N         run the cases in N processes; a case that hangs or panics fails, and the run continues
//	-logs DIR       write the nodes' logs of each failed case to DIR
//
// BARNABAS_SEED=N runs case N alone and prints its logs. The seed fixes the kind of file, the damage and the moment.
// Goroutines are not scheduled by the seed, so a failure that depends on their order may need -count.
package sweep
