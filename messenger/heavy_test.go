//go:build heavy

package messenger_test

const restartSeeds = 40

const generatedTables = 150
