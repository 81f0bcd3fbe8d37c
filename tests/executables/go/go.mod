module widgets

go 1.24
