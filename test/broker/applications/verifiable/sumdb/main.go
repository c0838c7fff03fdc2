// Verifies a partition of a verifiable topic over HTTP, with the packages of Go's checksum database.
//
// The request on stdin has the log's URL prefix, its verifier key, earlier checkpoints and receipts. The program checks
// all signatures, that each checkpoint is a prefix of the current tree, that the entry bundles match the tiles, and the
// inclusion proof of each receipt. It prints the tree's size, or the first failure.
package main

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

var request struct {
	Prefix, Key           string
	Checkpoints, Receipts []string
}

func check(step string, err error) {
	if err != nil {
		fmt.Printf("rejected: %s: %v\n", step, err)
		os.Exit(0)
	}
}

func must[T any](value T, err error) T {
	check("input", err)
	return value
}

func get(path string) []byte {
	response := must(http.Get(request.Prefix + "/" + path))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		check(path, fmt.Errorf("status %d", response.StatusCode))
	}
	return must(io.ReadAll(response.Body))
}

// Go's paths have the tile height, and call the entry bundles "data".
func pathOf(tile tlog.Tile) string {
	return strings.NewReplacer("tile/8/data/", "tile/entries/", "tile/8/", "tile/").Replace(tile.Path())
}

type tileReader struct{}

func (tileReader) Height() int                     { return 8 }
func (tileReader) SaveTiles([]tlog.Tile, [][]byte) {}
func (tileReader) ReadTiles(tiles []tlog.Tile) (data [][]byte, _ error) {
	for _, tile := range tiles {
		data = append(data, get(pathOf(tile)))
	}
	return data, nil
}

func open(checkpoint string) tlog.Tree {
	verifier := must(note.NewVerifier(request.Key))
	signed, err := note.Open([]byte(checkpoint), note.VerifierList(verifier))
	check("signature", err)
	lines := strings.Split(signed.Text, "\n")
	if lines[0] != verifier.Name() {
		check("origin", fmt.Errorf("%s is not the key's name", lines[0]))
	}
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

func checkBundles(tree tlog.Tree, hashes tlog.HashReader) {
	for from := int64(0); from < tree.N; from += 256 {
		var indexes []int64
		for i := from; i < min(from+256, tree.N); i++ {
			indexes = append(indexes, tlog.StoredHashIndex(0, i))
		}
		leaves, err := hashes.ReadHashes(indexes)
		check("tiles", err)
		bundle := get(pathOf(tlog.Tile{H: 8, L: -1, N: from / 256, W: len(indexes)}))
		for i, leaf := range leaves {
			end := 2 + binary.BigEndian.Uint16(bundle)
			if tlog.RecordHash(bundle[2:end]) != leaf {
				check("bundle", fmt.Errorf("entry %d differs from its leaf", from+int64(i)))
			}
			bundle = bundle[end:]
		}
		if len(bundle) > 0 {
			check("bundle", fmt.Errorf("%d extra bytes", len(bundle)))
		}
	}
}

func checkReceipt(receipt string) {
	head, checkpoint, _ := strings.Cut(receipt, "\n\n")
	lines := strings.Split(head, "\n")
	digest := sha256.Sum256(must(base64.StdEncoding.DecodeString(strings.TrimPrefix(lines[1], "extra "))))
	index := must(strconv.ParseInt(strings.TrimPrefix(lines[2], "index "), 10, 64))
	var proof tlog.RecordProof
	for _, line := range lines[3:] {
		proof = append(proof, must(tlog.ParseHash(line)))
	}
	tree := open(checkpoint)
	leaf := tlog.RecordHash(append([]byte{1}, digest[:]...))
	check("inclusion", tlog.CheckRecord(proof, tree.N, tree.Hash, index, leaf))
}

func main() {
	check("request", json.NewDecoder(os.Stdin).Decode(&request))
	tree := open(string(get("checkpoint")))
	hashes := tlog.TileHashReader(tree, tileReader{})
	for _, checkpoint := range request.Checkpoints {
		// Every tree extends the empty one, for which tlog has no proof.
		if old := open(checkpoint); old.N > 0 {
			proof, err := tlog.ProveTree(tree.N, old.N, hashes)
			check("consistency", err)
			check("consistency", tlog.CheckTree(proof, tree.N, tree.Hash, old.N, old.Hash))
		}
	}
	for _, receipt := range request.Receipts {
		checkReceipt(receipt)
	}
	checkBundles(tree, hashes)
	fmt.Println("verified", tree.N)
}
