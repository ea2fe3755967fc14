exec ottla server /mnt/config/server.properties "${flags[@]}"
