/* Links position-independent code into a file without headers, which runs wherever it is copied to. It has one entry point, at
   its start. The link fails if the code needs a library, a variable or a relocation. */
OUTPUT_FORMAT(binary)
SECTIONS
{
    .text 0 : { *(.text.entry) *(.text*) *(.rodata*) }
    /DISCARD/ : { *(*) }
}
