module example.com/embed

go 1.27.0

require github.com/fingerpost/fingerpost v0.0.0

replace github.com/fingerpost/fingerpost => ../..
