//go:build !heavy

package messenger_test

const restartSeeds = 4

const generatedTables = 6
