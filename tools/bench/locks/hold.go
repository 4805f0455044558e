// The Go holder of main.ts.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"

	"circlet"
)

func main() {
	keys := circlet.NewAtomic[any](must(circlet.New(circlet.Config{URLs: os.Args[1:2]})), os.Args[2])
	locks := make([]*circlet.Lock, must(strconv.Atoi(os.Args[3])))
	var acquiring sync.WaitGroup
	for i := range locks {
		acquiring.Add(1)
		go func() {
			defer acquiring.Done()
			locks[i] = must(keys.Lock(context.Background(), strconv.Itoa(i)))
		}()
	}
	acquiring.Wait()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		lost := 0
		for _, lock := range locks {
			if lock.Context().Err() != nil {
				lost++
			}
		}
		fmt.Println(lost)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
